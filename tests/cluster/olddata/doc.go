// Package olddata proves that what a release has stored opens, whole, in this code.
//
// Write gives a broker group of any release every kind of state that the release has. Check
// requires that state of a group of this code, and then uses it. Package upgrade calls both around
// its upgrades.
//
// The folder testdata holds the files that each release has left after Write, and scripts/old-data
// makes them. The tests of this package open them in virtual time, on the addresses that they were
// written with, and with clocks that go on from the moment of writing. So they need no old binary
// and no free port, and nothing in the files ever expires.
//
// An archive is never written again. A new kind of state therefore gets a new row in kinds, from
// the level of the first release whose archives have it.
package olddata
