package hostcmd

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/cli/mint"
	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/pemfile"
)

// This file has the steps of each rotation. Hosts at two neighboring steps always work together, and the files of a
// step follow from the rotation alone. So a step can be repeated, and a host can restart or be installed at any time.

// rotation is the replacement of one secret. The cluster's folder holds it from before the first step until the end.
type rotation struct {
	// Done is the number of steps that every host has taken.
	Done int `json:"done"`
	// Old and New have the files as they were at the start, and with only the new secret.
	Old files `json:"old"`
	New files `json:"new"`
}

// step is a state of the files of the folder and of all hosts.
type step struct {
	what  string
	files files
	// issues means that each host gets a certificate from the authority in files.
	issues bool
	// awaitsClients means that the step begins only when the operator says that the clients are ready for it.
	awaitsClients bool
	// together means that no host is done before all have their files.
	together bool
}

// subject is something that castor rotate replaces.
type subject struct {
	name, command, brief, details string
	// files are those of the folder that change.
	files []string
	// mint returns rotation.New.
	mint  func(old files, now time.Time) (files, error)
	steps func(r *rotation) []step
	// closing is printed at the end.
	closing string
}

var authoritySubject = subject{
	name: "authority", command: "castor rotate authority",
	brief: "replace the authority that signs the certificates of the hosts",
	details: "The first run adds the new authority to ca.pem, and stops. Give that file to every client, and then\n" +
		"repeat the command with -finish.\n\n" + rotateDetails,
	files: []string{authorityFile, authorityKeyFile},
	mint: func(old files, now time.Time) (_ files, err error) {
		if _, err := keyPair(old[authorityFile], old[authorityKeyFile]); err != nil {
			return nil, errOwnCertificates
		}
		next := files{}
		next[authorityFile], next[authorityKeyFile], err = mint.Authority(now)
		return next, err
	},
	steps: func(r *rotation) []step {
		both := func(first, second files) files {
			return files{
				authorityFile:    slices.Concat(withLineEnd(first[authorityFile]), withLineEnd(second[authorityFile])),
				authorityKeyFile: first[authorityKeyFile],
			}
		}
		return []step{
			{what: "trust the new authority too", files: both(r.Old, r.New)},
			{
				what: "show a certificate of the new authority", files: both(r.New, r.Old),
				issues: true, awaitsClients: true,
			},
			{what: "trust only the new authority", files: r.New},
		}
	},
	closing: "The clients still trust the former authority. To end that, give them ca.pem once more.",
}

var errOwnCertificates = errors.New(
	"the cluster has your own certificates; replace them with castor init -cert FILE -key FILE -ca FILE")

func withLineEnd(text []byte) []byte {
	return []byte(strings.TrimSpace(string(pemfile.Clean(text))) + "\n")
}

var secretSubject = subject{
	name: "secret", command: "castor rotate secret",
	brief: "replace the cluster secret, by which the servers know each other",
	files: []string{secretFile},
	mint:  func(files, time.Time) (files, error) { return files{secretFile: mint.Secret()}, nil },
	steps: func(r *rotation) []step {
		return []step{
			{what: "accept the new secret too", files: joinLines(secretFile, r.Old, r.New)},
			{what: "use the new secret", files: joinLines(secretFile, r.New, r.Old)},
			{what: "refuse the former secret", files: r.New},
		}
	},
	closing: "Copies of " + secretFile + " on other machines no longer work.",
}

var keySubject = subject{
	name: "key", command: "castor rotate key",
	brief: "replace the key that encrypts the stored passwords",
	files: []string{authKeyFile},
	mint:  func(files, time.Time) (files, error) { return files{authKeyFile: mint.Secret()}, nil },
	steps: func(r *rotation) []step {
		return []step{
			{what: "read with the new key too", files: joinLines(authKeyFile, r.Old, r.New)},
			{
				what: "encrypt all passwords with the new key", files: joinLines(authKeyFile, r.New, r.Old),
				together: true,
			},
		}
	},
	closing: "The former keys stay in " + authKeyFile + ", because earlier backups need them.\n" +
		"If one has leaked, change the passwords too.",
}

// joinLines returns the file of a name with the lines of two others.
func joinLines(name string, first, second files) files {
	lines := slices.Concat(host.Lines(first[name]), host.Lines(second[name]))
	return files{name: []byte(strings.Join(lines, "\n") + "\n")}
}

// innerSubject has only the step of the hosts. The user has both passwords while they take it.
var innerSubject = subject{
	name: "inner", command: "castor rotate inner",
	brief: "replace the password of the inner user, as which the servers sign",
	files: []string{innerFile},
	mint: func(old files, _ time.Time) (files, error) {
		user, err := innerOf(old)
		if err != nil {
			return nil, err
		}
		user.SecretKey = strings.TrimSpace(string(mint.Secret()))
		text, err := json.Marshal(user)
		return files{innerFile: append(text, '\n')}, err
	},
	steps:   func(r *rotation) []step { return []step{{what: "sign with the new password", files: r.New}} },
	closing: "Copies of " + innerFile + " on other machines no longer work.",
}

func innerOf(all files) (auth.Credentials, error) {
	user, err := auth.ParseCredentials(strings.TrimSpace(string(all[innerFile])))
	if err != nil {
		return user, fmt.Errorf("%s: %w", innerFile, err)
	}
	return user, nil
}

func subjects() []*subject {
	return []*subject{&authoritySubject, &secretSubject, &innerSubject, &keySubject}
}

// path returns the file of an unfinished rotation. No host can have its name.
func (s *subject) path(dir string) string { return filepath.Join(dir, ".rotating-"+s.name) }

// reissue returns the files of a certificate from the authority in next, with the names of a former certificate.
func reissue(former []byte, next files, now time.Time) (files, error) {
	block, _ := pem.Decode(pemfile.Clean(former))
	if block == nil {
		return nil, fmt.Errorf("%s holds no certificate; repeat castor init", certFile)
	}
	leaf, err := x509.ParseCertificate(block.Bytes)
	issuer, issuerErr := keyPair(next[authorityFile], next[authorityKeyFile])
	if err := errors.Join(err, issuerErr); err != nil {
		return nil, err
	}
	names := slices.Clone(leaf.DNSNames)
	for _, ip := range leaf.IPAddresses {
		names = append(names, ip.String())
	}
	issued := files{}
	issued[certFile], issued[keyFile], err = mint.Certificate(&issuer, names, now, certificateYears)
	return issued, err
}
