// Package upgrade tests rolling upgrades and the replacement of controllers with real processes. It
// builds earlier releases from the git history. With -short it runs only the upgrades from the
// latest release.
package upgrade
