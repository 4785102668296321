package host

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/telemetry"
)

// The files of a host that castor rotate replaces, besides KeyFile.
const (
	SecretFile      = "cluster.secret"
	InnerFile       = "inner.json"
	AuthorityFile   = "ca.pem"
	CertificateFile = "server.pem"
	PrivateKeyFile  = "server.key"
)

// reloadPoll is the time between two questions whether the parts use their new files.
const reloadPoll = 200 * time.Millisecond

// Delivery is one step of castor rotate for one host.
type Delivery struct {
	Host string `json:"host"`
	// Known has the Digests of the secrets and keys that the cluster's folder knows. A host with any other one is of
	// another cluster, or has been changed by hand, and a new file would destroy what only it has.
	Known []string `json:"known"`
	// Files has contents by name. An empty one is only checked, and not written.
	Files map[string][]byte `json:"files"`
	// Wait bounds the time that the parts may take to use the files.
	Wait time.Duration `json:"wait"`
}

// Lines returns the secrets or keys of a file.
func Lines(file []byte) (lines []string) {
	text, _ := textfile.DecodeJoined(file) // No server starts with a file that is no text.
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	return lines
}

// Digests identifies the Lines of a file without showing them.
func Digests(file []byte) (digests []string) {
	for _, line := range Lines(file) {
		digests = append(digests, fmt.Sprintf("%x", sha256.Sum256([]byte("delivery/1 "+line))))
	}
	return digests
}

// Take writes the files of a delivery beside the host's file, and waits until all running parts use them.
func (f *File) Take(ctx context.Context, d Delivery) error {
	if err := f.checkDelivery(d); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(d.Files)) {
		if len(d.Files[name]) == 0 {
			continue
		}
		if err := replaceOwned(f.absolute(name), d.Files[name]); err != nil {
			return err
		}
	}
	limited, cancel := context.WithTimeout(ctx, d.Wait)
	defer cancel()
	for {
		err := f.askReload(ctx)
		if err == nil || !clock.Pause(limited, reloadPoll) {
			return err
		}
	}
}

func (f *File) checkDelivery(d Delivery) error {
	if !HasHost([]string{f.Host}, d.Host) {
		return fmt.Errorf("%s is the file of the host %s, not of %s", f.name, f.Host, d.Host)
	}
	broker, err := load[conf.Broker](f, Broker)
	if err != nil {
		return err
	}
	paths := map[string]string{
		SecretFile: broker.ClusterSecretFile, KeyFile: broker.AuthKeyPath,
		InnerFile:       strings.TrimPrefix(broker.InnerClientAuthenticationCredentials, "file:"),
		CertificateFile: broker.TLSServerCertPath, PrivateKeyFile: broker.TLSServerKeyPath,
		AuthorityFile: cmp.Or(broker.TLSClientTrustCertPath, f.absolute(AuthorityFile)),
	}
	for name := range d.Files {
		if paths[name] != f.absolute(name) {
			return fmt.Errorf("%s does not use the file %.80q; install the host's folder first", f.name, name)
		}
	}
	for _, name := range []string{SecretFile, KeyFile} {
		if paths[name] != f.absolute(name) {
			continue
		}
		text, err := os.ReadFile(paths[name])
		if err != nil {
			return err
		}
		if slices.ContainsFunc(Digests(text), func(digest string) bool { return !slices.Contains(d.Known, digest) }) {
			return fmt.Errorf("%s has a line that the cluster's folder lacks; use the present folder of this cluster",
				paths[name])
		}
	}
	return nil
}

// replaceOwned replaces a private file durably. The new one has its owner before it gets its name, because the parts
// read it at any time.
func replaceOwned(path string, text []byte) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	temp := path + vfs.TempSuffix
	if err := os.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	file, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(text)
	if err := errors.Join(err, file.Chown(int(owner.Uid), int(owner.Gid)), file.Sync(), file.Close()); err != nil {
		return err
	}
	if err := os.Rename(temp, path); err != nil {
		return err
	}
	return vfs.OS{}.SyncDir(filepath.Dir(path))
}

// askReload returns nil if the host's server runs, and all its parts use their present files.
func (f *File) askReload(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, f.endpointURL(telemetry.ReloadPath), nil)
	if err != nil {
		return err
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: scrapeTimeout} // Use no proxy.
	answer, err := client.Do(request)
	if err != nil {
		return fmt.Errorf("castor does not answer on this host; start it: %w", err)
	}
	defer answer.Body.Close()
	reason, _ := io.ReadAll(io.LimitReader(answer.Body, maxReasonBytes)) // The status decides.
	switch answer.StatusCode {
	case http.StatusOK:
		return nil
	case http.StatusNotFound:
		return errors.New("castor still runs an earlier release on this host; finish its upgrade")
	}
	return errors.New(strings.TrimSpace(string(reason)))
}
