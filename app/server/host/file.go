package host

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/cluster"
)

// The parts of a host. Each name is a subcommand of castor, and a prefix of keys in the host's file.
const (
	Namesrv    = "namesrv"
	Controller = "controller"
	Broker     = "broker"
	Proxy      = "proxy"
	Console    = "console"
)

const (
	// MaxHosts bounds a cluster. Each host has a copy of every message, and a send waits for all of them.
	MaxHosts = 7
	// off as console.listen leaves the console out.
	off = "off"
)

// ownKeys are the keys that no daemon has, or that the server takes in their place.
var ownKeys = []string{
	"host", "hosts", "addedHosts", "controllerHosts", "sites", "dataDir", "floatingIP", "dnsName", "controllerPort",
	"metricsPromExporterPort", "metricsPromExporterHost", IdentityKey,
}

// consoleFlags are the flags of castor console that a file can set.
var consoleFlags = []string{"listen", "host", "label", "cert", "key", "login", "open"}

// components has an empty configuration of each part that reads a file.
func components() map[string]conf.Component {
	return map[string]conf.Component{
		Namesrv: new(conf.Namesrv), Controller: new(conf.Controller), Broker: new(conf.Broker), Proxy: new(conf.Proxy),
	}
}

// File is the content of a host's file.
type File struct {
	Host string
	// Invariant: Hosts contains Host, and passes CheckHosts.
	Hosts []string
	// ControllerHosts is empty unless this is a further host. Invariant: it has none of Hosts.
	ControllerHosts []string
	Added           bool       // addedHosts names Host, which therefore never creates a quorum.
	DataDir         string     // It is absolute.
	FloatingIP      netip.Addr // The zero value if there is none.
	DNSName         string     // It leads gRPC clients to any of the hosts. It may be empty.
	ControllerPort  int
	MetricsHost     string
	MetricsPort     int
	Warnings        []string

	name  string // For errors.
	dir   string // Relative paths refer to it.
	site  string // It is empty without the key sites.
	sites Sites
	own   map[string]cli.Setting
	// given has the keys of each part. One with the part's prefix has replaced the same key without it.
	given map[string]map[string]cli.Setting
	// clientHost is where clients reach the published ports of a container. It is empty outside one.
	clientHost string
}

// ReadFile reads a host's file. An empty path stands for the defaults. dataDir is the default of that key.
//
// It refuses a file without settings, because a host of a cluster would then start as a new single server.
func ReadFile(path, dataDir string) (*File, error) {
	if path == "" {
		return Parse("the defaults", "/", nil, dataDir)
	}
	text, err := textfile.Read(path)
	if err != nil && !isZeroed(path) {
		return nil, err
	}
	if settings, err := cli.ParseSettings(path, text); err == nil && len(settings) == 0 {
		return nil, fmt.Errorf("%s has no settings, as after a power cut while it was written; "+
			"repeat the script install in this host's folder from castor init, "+
			"or for a single server write the line hosts= into the file", path)
	}
	abs, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	return Parse(path, filepath.Dir(abs), text, dataDir)
}

// isZeroed reports whether a file has only zero bytes, as some file systems leave it after a power cut.
func isZeroed(path string) bool {
	const maxBytes = 1 << 20
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > maxBytes {
		return false
	}
	data, err := os.ReadFile(path)
	return err == nil && len(bytes.Trim(data, "\x00")) == 0
}

// Parse reads the text of a file in the absolute folder dir. It refuses unknown keys, bad values, and
// those that would not do what their author meant.
func Parse(name, dir string, text []byte, dataDir string) (*File, error) {
	settings, err := cli.ParseSettings(name, text)
	if err != nil {
		return nil, err
	}
	f, err := newFile(name, dir, settings, dataDir)
	if err != nil {
		return nil, err
	}
	var doubts []error
	for _, s := range settings {
		doubts = append(doubts, f.doubt(s))
	}
	return f, errors.Join(doubts...)
}

func newFile(name, dir string, settings []cli.Setting, dataDir string) (*File, error) {
	f := &File{name: name, dir: dir, own: map[string]cli.Setting{}, given: map[string]map[string]cli.Setting{}}
	for _, part := range []string{Namesrv, Controller, Broker, Proxy, Console} {
		f.given[part] = map[string]cli.Setting{}
	}
	var errs []error
	known := knownKeys()
	for _, p := range settings {
		errs = append(errs, f.add(p, known))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	if err := f.readOwnKeys(dataDir); err != nil {
		return nil, err
	}
	return f, f.checkValues()
}

// keyTable has the parts that declare each key. A key that only Apache RocketMQ uses has none.
type keyTable map[string][]string

func knownKeys() keyTable {
	known := keyTable{}
	for part, c := range components() {
		for _, k := range conf.Keys(c) {
			known[k.Name] = append(known[k.Name], part)
		}
		for _, k := range conf.Unsupported(c) {
			known[k.Name] = slices.Clip(known[k.Name])
		}
	}
	return known
}

// add gives a property to the server, to the part of its prefix, or else to all parts that have the key.
func (f *File) add(p cli.Setting, known keyTable) error {
	part, key, _ := strings.Cut(p.Key, ".")
	if f.given[part] == nil {
		part = ""
		key = p.Key
	}
	parts, isKnown := known[key]
	takenByServer := slices.Contains(ownKeys, key) && isKnown
	switch {
	case slices.Contains(ownKeys, p.Key):
		f.own[p.Key] = p
	case p.Key == "namesrvAddr" && p.Value == "": // It is derived again.
	case part == Console && slices.Contains(consoleFlags, key):
		f.given[Console][key] = p
	case part == Console:
		return p.Errorf("unknown setting: the console has the settings console.%s",
			strings.Join(consoleFlags, ", console."))
	case key == "healthPort" || takenByServer:
		return p.Errorf("the server reports on all parts at metricsPromExporterPort; set only that, without a prefix")
	case !isKnown:
		names := slices.Clone(ownKeys)
		for name := range known {
			names = append(names, name)
		}
		slices.Sort(names)
		return p.Errorf("unknown setting%s", cli.SettingHint(key, names))
	case p.Key == "listenPort":
		return p.Errorf("two parts have this setting; write namesrv.listenPort or broker.listenPort")
	case len(parts) == 0:
		f.Warnings = append(f.Warnings,
			p.Errorf("a setting of Apache RocketMQ that has no effect here; the server starts without it").Error())
	case part != "" && !slices.Contains(parts, part):
		return p.Errorf("the %s has no such setting; correct the prefix of this key, or remove the line", part)
	case part != "":
		f.given[part][key] = p
	default:
		for _, part := range parts {
			if _, prefixed := f.given[part][key]; !prefixed {
				f.given[part][key] = p
			}
		}
	}
	return nil
}

func (f *File) readOwnKeys(dataDir string) (err error) {
	self := f.own["host"]
	list := f.own["hosts"]
	if self.Value == "" && list.Value != "" {
		return list.Errorf("the setting host must say which of these hosts this machine is")
	}
	f.Host = cmp.Or(self.Value, "127.0.0.1")
	if err := CheckHosts([]string{f.Host}); err != nil {
		return self.Errorf("%w", err)
	}
	f.Hosts = SplitHosts(cmp.Or(list.Value, f.Host))
	if err := CheckHosts(f.Hosts); err != nil {
		return list.Errorf("%w", err)
	}
	if !slices.Contains(f.Hosts, f.Host) {
		return list.Errorf("the list of hosts lacks this host, %s", f.Host)
	}
	if err := cmp.Or(f.readControllerHosts(), f.readSites()); err != nil {
		return err
	}
	f.Added = HasHost(SplitHosts(f.own["addedHosts"].Value), f.Host)
	if p := f.own["floatingIP"]; p.Value != "" {
		f.FloatingIP, err = netip.ParseAddr(p.Value)
		if err != nil || f.FloatingIP.Zone() != "" {
			return p.Errorf("want an IP address without a port or a mask as the hosts' floating IP")
		}
		if !f.Replicated() || slices.Contains(f.Hosts, p.Value) {
			return p.Errorf("a floating IP needs three hosts or more, and must not be one of them")
		}
	}
	if err := f.readDNSName(); err != nil {
		return err
	}
	if p := f.own["dataDir"]; strings.ContainsAny(p.Value, `"'#$`) {
		return p.Errorf("want a plain path; quotes, comments and variables would become part of the folder's name")
	}
	f.DataDir = f.absolute(cmp.Or(f.own["dataDir"].Value, dataDir))
	f.MetricsHost = cmp.Or(f.own["metricsPromExporterHost"].Value, f.bindAddress())
	f.ControllerPort, err = f.port("controllerPort", 9878)
	if err != nil {
		return err
	}
	f.MetricsPort, err = f.port("metricsPromExporterPort", 5557)
	return err
}

func (f *File) readDNSName() error {
	p := f.own["dnsName"]
	if p.Value == "" {
		return nil
	}
	_, notAddress := netip.ParseAddr(p.Value)
	namesOneOfSeveral := f.Replicated() && HasHost(f.Hosts, p.Value)
	if notAddress == nil || !netw.IsHost(p.Value) || namesOneOfSeveral {
		return p.Errorf("want a DNS name that leads to all hosts, without a port")
	}
	f.DNSName = p.Value
	return nil
}

func (f *File) port(key string, usual int) (int, error) {
	p, given := f.own[key]
	if !given {
		return usual, nil
	}
	n, err := strconv.ParseUint(p.Value, 10, 16)
	if err != nil || n == 0 {
		return 0, p.Errorf("want a port from 1 to 65535")
	}
	return int(n), nil
}

func (f *File) absolute(path string) string {
	return cli.ResolvePath(path, f.dir, conf.UserHome(os.LookupEnv))
}

// bindAddress keeps a host with a loopback address off the network.
func (f *File) bindAddress() string {
	if p, given := f.given[Broker]["bindAddress"]; given && p.Key == "bindAddress" {
		return p.Value
	}
	if isLoopback(f.Host) {
		return f.Host
	}
	return "0.0.0.0"
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return host == "localhost"
	}
	return ip.IsLoopback()
}

// namesOneHost reports whether a text is a host name, or an IP address that every host can dial.
func namesOneHost(text string) bool {
	ip, err := netip.ParseAddr(text)
	if err != nil {
		return netw.IsHost(text)
	}
	return !ip.IsUnspecified() && ip.Zone() == ""
}

// SplitHosts splits the value of the key hosts.
func SplitHosts(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(";, \t，；、\u3000\u00a0", r) })
}

// HasHost reports whether a list has a host, in any case.
func HasHost(hosts []string, name string) bool {
	return slices.ContainsFunc(hosts, func(h string) bool { return strings.EqualFold(h, name) })
}

// CheckHosts fails for a list that cannot be the hosts of a cluster.
func CheckHosts(hosts []string) error {
	switch {
	case len(hosts) == 2:
		return errors.New("two hosts cannot elect a master once one is lost; give one host, or three")
	case len(hosts) == 0 || len(hosts) > MaxHosts:
		return fmt.Errorf("a cluster has from 1 to %d hosts, and there are %d", MaxHosts, len(hosts))
	}
	byID := map[string]string{}
	for _, h := range hosts {
		if !namesOneHost(h) {
			return fmt.Errorf("%.80q is not the name or the IP address of one host, without a port", h)
		}
		if other, taken := byID[cluster.ControllerID(h)]; other == h {
			return fmt.Errorf("the host %s is named twice", h)
		} else if taken {
			return fmt.Errorf("the hosts %s and %s differ only in case or punctuation", other, h)
		}
		if isLoopback(h) != isLoopback(hosts[0]) {
			return fmt.Errorf("%s and %s cannot reach each other, because one is a loopback address", hosts[0], h)
		}
		byID[cluster.ControllerID(h)] = h
	}
	return nil
}
