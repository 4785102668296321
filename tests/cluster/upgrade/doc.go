// Package upgrade tests upgrades and the replacement of controllers with real processes. It builds
// the releases from the git history. With -short it runs only the rolling upgrades from the latest
// release.
package upgrade
