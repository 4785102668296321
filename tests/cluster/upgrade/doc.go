// Package upgrade tests rolling upgrades and the replacement of controllers with real processes. It
// builds earlier releases from the git history, so -short skips it. Run make upgrade-test.
package upgrade
