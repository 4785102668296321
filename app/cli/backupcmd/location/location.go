// Package location opens the folder or bucket that a command line names for the backups of a
// cluster. It finds their key and the bucket's settings, by default in the folder of castor init.
package location

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/backup/runs"
	"github.com/castor-mq/castor/store/cold/objstore"
)

const (
	// KeyFile is the name of the key in the folder of castor init. No host gets it.
	KeyFile      = "backup.key"
	settingsFile = "castor.conf"
	bucketScheme = "s3://"
)

// Options name a set of runs.
type Options struct {
	// Path is a folder, a bucket, or one run in either.
	Path string
	// Key is the file of the key. If it is empty, the folder of the profile has that.
	Key string
	// Config is a broker's file with the settings of the bucket. It may be empty.
	Config string
}

// KeyFlag defines the flag that sets o.Key.
func (o *Options) KeyFlag(flags *flag.FlagSet) {
	flags.StringVar(&o.Key, "backup-key", "", "the `file` with the key of the backups, instead of "+KeyFile+
		" beside the profile")
}

// IsSet reports whether a path names a folder, a bucket or a run, and not the file of one broker
// group.
func IsSet(path string) bool {
	_, id := runs.SplitLocation(path)
	info, err := os.Stat(path)
	isFolder := err == nil && info.IsDir()
	return isFolder || id != "" || strings.HasPrefix(path, bucketScheme)
}

// Location is an open set.
type Location struct {
	*runs.Set
	// Key is the file of its key, and RunID the run that the path has named, or "".
	Key, RunID string
	objects    objstore.Store
}

// Close releases the connections to a bucket.
func (l *Location) Close() {
	if closer, ok := l.objects.(io.Closer); ok {
		_ = closer.Close()
	}
}

// Open opens an existing set.
func Open(ctx context.Context, o Options) (*Location, error) {
	return open(o, func(l *Location) (*runs.Set, error) {
		key, err := readKey(l.Key)
		if err != nil {
			return nil, err
		}
		return runs.Open(ctx, l.objects, key)
	})
}

// OpenOrCreate makes a set in an empty folder or bucket. Only then it also makes the key, if that
// file does not exist.
func OpenOrCreate(ctx context.Context, o Options, notes io.Writer) (*Location, error) {
	return open(o, func(l *Location) (*runs.Set, error) {
		if l.RunID != "" {
			return nil, errors.New("name the folder or bucket, and not a run in it")
		}
		err := runs.Probe(ctx, l.objects)
		prepare := runs.Open
		if errors.Is(err, runs.ErrEmpty) {
			prepare = runs.Create
			err = provideKey(l.Key, notes)
		}
		if err != nil {
			return nil, err
		}
		key, err := readKey(l.Key)
		if err != nil {
			return nil, err
		}
		return prepare(ctx, l.objects, key)
	})
}

func open(o Options, prepare func(*Location) (*runs.Set, error)) (_ *Location, err error) {
	l := &Location{Key: cmp.Or(o.Key, keyOfProfile())}
	if l.Key == "" {
		return nil, errors.New("backups are encrypted: set CASTOR_PROFILE to the profile in the folder of " +
			"castor init, or give -backup-key FILE")
	}
	o.Path, l.RunID = runs.SplitLocation(o.Path)
	l.objects, err = openObjects(o, filepath.Dir(l.Key))
	if err != nil {
		return nil, err
	}
	l.Set, err = prepare(l)
	if err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// keyOfProfile returns "" for the profile of a host, because a key there would be lost with that
// host.
func keyOfProfile() string {
	profile := cli.ProfilePath(os.Getenv)
	dir := filepath.Dir(profile)
	if settings := settingsIn(dir); profile == "" || settings["hosts"] == "" || settings["host"] != "" {
		return ""
	}
	return filepath.Join(dir, KeyFile)
}

// settingsIn returns the settings in the folder of castor init. Any other folder has none.
func settingsIn(dir string) map[string]string {
	text, _ := textfile.Read(filepath.Join(dir, settingsFile))
	properties, _ := conf.ParseProperties(text)
	values := map[string]string{}
	for _, p := range properties {
		values[strings.TrimPrefix(p.Key, host.Broker+".")] = p.Value
	}
	return values
}

// openObjects takes the settings of a bucket from the environment and o.Config. If those name no
// endpoint, it takes the settings that the cluster of the folder dir has for cold storage.
func openObjects(o Options, dir string) (objstore.Store, error) {
	if !strings.HasPrefix(o.Path, bucketScheme) {
		return objstore.Open(objstore.Config{Location: o.Path})
	}
	settings := map[string]string{"coldStorePath": o.Path}
	cfg, _, err := conf.LoadTolerant[conf.Broker](o.Config, settings, os.LookupEnv)
	if err == nil && cfg.ObjectStoreEndpoint == "" {
		for key, value := range settingsIn(dir) {
			if _, isSet := os.LookupEnv(conf.Variable(key)); strings.HasPrefix(key, "objectStore") && !isSet {
				settings[key] = value
			}
		}
		cfg, _, err = conf.LoadTolerant[conf.Broker](o.Config, settings, os.LookupEnv)
	}
	if err != nil {
		return nil, err
	}
	if cfg.ObjectStoreEndpoint == "" {
		return nil, fmt.Errorf("a bucket needs %s and credentials", conf.Variable("objectStoreEndpoint"))
	}
	cfg.ColdStoreReadOnly = false // It is about cold storage.
	storeConfig, err := broker.StoreConfig(cfg)
	if err != nil {
		return nil, err
	}
	return storeConfig.Cold.Open()
}

func readKey(path string) (runs.Key, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return runs.Key{}, fmt.Errorf("read the key of the backups: %w", err)
	}
	key, err := runs.ParseKey(text)
	if err != nil {
		return runs.Key{}, fmt.Errorf("%s is no key of backups: %w", path, err)
	}
	return key, nil
}

func provideKey(path string, notes io.Writer) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return nil
	} else if err != nil {
		return fmt.Errorf("create the key of the backups: %w", err)
	}
	text, err := runs.NewKeyFile()
	if err == nil {
		_, err = file.Write(text)
	}
	if err := errors.Join(err, file.Sync(), file.Close(), vfs.OS{}.SyncDir(filepath.Dir(path))); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	_, _ = fmt.Fprintf(notes, "Created the key %s. No backup can be read without it, so keep a copy elsewhere.\n", path)
	return nil
}

// Description returns the files of castor init that lie beside the key, and from which another
// cluster can be derived. It has the key of the stored passwords, which may be replaced before a
// backup is restored.
func (l *Location) Description() (map[string]string, error) {
	dir := os.DirFS(filepath.Dir(l.Key))
	groups, _ := fs.Glob(dir, "groups/*.conf") // The pattern is valid.
	files := map[string]string{}
	for _, name := range append(groups, settingsFile, host.KeyFile) {
		text, err := textfile.Read(filepath.Join(filepath.Dir(l.Key), name))
		if err == nil {
			files[name] = string(text)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return files, nil
}
