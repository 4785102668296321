package olddata

import (
	"archive/tar"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

// An archive has a folder for each server, the folder of cold storage, and these files.
const (
	manifestFile = "manifest.json"
	backupFile   = "backup"
	coldFolder   = "cold"
)

// manifest describes an archive.
type manifest struct {
	Ended time.Time // When the servers were stopped or killed.
	// Servers holds the name server, the controllers and the brokers, in this order.
	Servers []server
	// Election is what the controllers have said of the group at the end.
	Election Election
	State    *State
}

// addrs returns the addresses of the servers of a kind.
func (m *manifest) addrs(kind string) (addrs []string) {
	for _, s := range m.Servers {
		if s.Kind == kind {
			addrs = append(addrs, s.Addr)
		}
	}
	return addrs
}

// server is the configuration of a server. Its paths are relative to the archive.
type server struct {
	Kind, Addr string
	Keys       testcluster.Keys
}

// raftFolder returns the folder of raft.db. Later releases give each controller of a host one of
// its own.
func raftFolder(controllerStorePath string) string {
	if own := check.Must(filepath.Glob(filepath.Join(controllerStorePath, "raft-*"))); len(own) > 0 {
		return own[0]
	}
	return controllerStorePath
}

// form is one of the ways in which each release has left its data.
type form struct {
	name                 string
	controllers, brokers int
	killed               bool
}

var forms = []form{
	{name: "group-stopped", controllers: 3, brokers: 3},
	{name: "group-killed", controllers: 3, brokers: 3, killed: true},
	{name: "single-stopped", brokers: 1},
	{name: "single-killed", brokers: 1, killed: true},
}

func (f form) archive(release string) string {
	return filepath.Join("testdata", release+"-"+f.name+".tar.zst")
}

// pack writes an archive of a folder. The replicas are alike, so a large window stores them once.
func pack(t *testing.T, dir, path string) {
	file, err := os.Create(path)
	check.NoError(t, err)
	packer, err := zstd.NewWriter(file, zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithWindowSize(16<<20))
	check.NoError(t, err)
	w := tar.NewWriter(packer)
	check.NoError(t, errors.Join(w.AddFS(os.DirFS(dir)), w.Close(), packer.Close(), file.Close()))
}

// unpack extracts an archive into a new folder. The files keep their modes and times.
func unpack(t *testing.T, path string) (dir string, m manifest) {
	file, err := os.Open(path)
	check.NoError(t, err)
	defer func() { _ = file.Close() }()
	unpacker, err := zstd.NewReader(file, zstd.WithDecoderConcurrency(1))
	check.NoError(t, err)
	defer unpacker.Close()
	dir = check.MemoryDir(t)
	for r := tar.NewReader(unpacker); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		check.NoError(t, err)
		name := filepath.Join(dir, h.Name)
		if h.Typeflag == tar.TypeDir {
			check.NoError(t, os.Mkdir(name, h.FileInfo().Mode()))
			continue
		}
		check.NoError(t, os.WriteFile(name, check.Must(io.ReadAll(r)), h.FileInfo().Mode()))
		check.NoError(t, os.Chtimes(name, h.ModTime, h.ModTime))
	}
	check.NoError(t, json.Unmarshal(check.Must(os.ReadFile(filepath.Join(dir, manifestFile))), &m))
	return dir, m
}
