package kubecmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/status"
)

// storeFolder is where the chart mounts a server's claim.
const storeFolder = "/home/rocketmq/store"

var (
	dataPathKey = regexp.MustCompile(`^storePath|^(controllerStore|kvConfig|coldStore|authKey)Path$`)
	// harmfulVariable matches the variables that can set retention or permissions.
	harmfulVariable = regexp.MustCompile(`JAVA_|^ROCKETMQ_.*(RESERVED_TIME|RATIO|FORCIBLY|PERMISSION|IN_SYNC)`)
)

// podSpec is a server's pod in the form of Kubernetes, with the issuer of its certificate.
type podSpec struct {
	// Issuer names the issuer of cert-manager, and is empty if the operator provides the certificate.
	Issuer string
	// The first of Containers is the server.
	Containers, InitContainers []struct {
		Name    string
		Command []string
		Env     []struct {
			Name, Value string
			ValueFrom   any
		}
		VolumeMounts    []struct{ Name, MountPath, SubPath string }
		SecurityContext struct{ RunAsUser int64 }
	}
	Volumes         []map[string]any
	SecurityContext struct {
		RunAsUser, FSGroup  int64
		FSGroupChangePolicy string
	}
}

// readPod returns nil if there is no such file.
func readPod(file string) (*podSpec, error) {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var p podSpec
	if err = cmp.Or(err, json.Unmarshal(text, &p)); err != nil || len(p.Containers) == 0 {
		return nil, cmp.Or(err, errors.New("it has no container"))
	}
	return &p, nil
}

// variables returns the server's variables that have a known value, and the sources of the harmful others.
func (p *podSpec) variables() (known, unknown settings) {
	known = settings{}
	unknown = settings{}
	for _, e := range p.Containers[0].Env {
		if e.ValueFrom == nil && !strings.Contains(e.Value, "$(") {
			known[e.Name] = e.Value
		} else if harmfulVariable.MatchString(e.Name) {
			unknown[e.Name] = fmt.Sprint(e.Value, e.ValueFrom)
		}
	}
	return known, unknown
}

// source names what is behind a volume. It is empty if the pod's list has no such volume.
func (p *podSpec) source(name string) string {
	for _, volume := range p.Volumes {
		for kind, value := range volume {
			if fields, ok := value.(map[string]any); ok && volume["name"] == name {
				return fmt.Sprint(cmp.Or[any](fields["claimName"], fields["path"], fields["secretName"], kind))
			}
		}
	}
	return ""
}

// mounts returns the sources of the server's volumes by their folders, which end in a slash.
func (p *podSpec) mounts() settings {
	sources := settings{}
	for _, m := range p.Containers[0].VolumeMounts {
		sources[path.Clean(m.MountPath)+"/"] = path.Join(cmp.Or(p.source(m.Name), m.Name), m.SubPath)
	}
	return sources
}

// mode returns the value that the pod gives to the key of a protection, or "off". The pod's command
// is a shell script, in which the chart puts each such setting on a line of its own, as key=value.
func (p *podSpec) mode(key string) string {
	_, rest, _ := strings.Cut(strings.Join(p.Containers[0].Command, " "), "\n"+key+"=")
	mode, _, _ := strings.Cut(rest, "\n")
	return plainMode(mode)
}

// plainMode reduces a mode to "off", "permissive" or "enforcing". The mode "inbound" differs from
// the last only in the servers that a pod may call, and refuses the same callers.
func plainMode(mode string) string {
	return cmp.Or(strings.Replace(mode, "inbound", "enforcing", 1), "off")
}

func (p *podSpec) user() int64 {
	return cmp.Or(p.Containers[0].SecurityContext.RunAsUser, p.SecurityContext.RunAsUser)
}

func (p *podSpec) learnsZone() bool {
	return len(p.InitContainers) > 0 && p.InitContainers[0].Name == "zone"
}

// judgeVolumes refuses another volume at, above or below a folder with data. A cluster that is
// down may need another volume, but not one that hides a part of its store.
func (v *verdict) judgeVolumes(set string, old, next settings) {
	var folders []string
	for key, paths := range v.lastSettings[set] {
		if dataPathKey.MatchString(key) && paths != "" {
			folders = append(folders, strings.Split(paths, ",")...)
		}
	}
	for _, mount := range slices.Concat(slices.Sorted(maps.Keys(old)), slices.Sorted(maps.Keys(next))) {
		hasData := slices.ContainsFunc(folders, func(folder string) bool {
			return strings.HasPrefix(mount, folder+"/") || strings.HasPrefix(folder+"/", mount)
		})
		hidesStore := old[mount] == "" && strings.HasPrefix(mount, storeFolder)
		if binds := v.serves || hidesStore; binds && hasData && old[mount] != next[mount] {
			v.refuse("%s depends on the volume at %s, which would change from %q to %q. Keep it.",
				set, mount, old[mount], next[mount])
		}
	}
}

// judgeModes refuses a protection that skips the mode in which old and new pods work together. The mode of any
// running server counts, and the record's if none answers.
func (v *verdict) judgeModes(old, next *podSpec, servers []settings) {
	for _, p := range []struct{ volume, secret, mode, key, fileKey string }{
		{"certificate", "tlsSecret", "tlsMode", "tls.server.mode", "tls.server.certPath"},
		{"membership", "clusterSecret", "clusterAuthMode", "clusterAuthMode", "clusterSecretFile"},
	} {
		var from []string
		for _, s := range servers {
			mode := ""
			if strings.HasPrefix(s[p.fileKey], "/home/rocketmq/"+p.volume+"/") {
				mode = s[p.key]
			}
			from = append(from, plainMode(mode))
		}
		if len(from) == 0 && old != nil {
			from = []string{old.mode(p.key)}
		}
		to := next.mode(p.key)
		fits := func(mode string) bool { return mode == to || mode == "permissive" || to == "permissive" }
		if len(from) > 0 && !slices.ContainsFunc(from, fits) {
			v.refuse("%s cannot go from %s to %s in one step. First upgrade with %s and %s=permissive",
				p.secret, from[0], to, p.secret, p.mode)
		}
	}
}

// judgePod refuses a pod that could not work with the files or the other pods of a cluster that
// serves. Pods are replaced one at a time, so the new ones must get along with the old.
func (v *verdict) judgePod(set string, old, next *podSpec) {
	v.judgeCertificate(old, next)
	v.judgeClusterSecret(old, next)
	v.judgeUsersSecret(set, old, next)
	v.judgeFileOwner(set, old, next)
	v.judgeZoneSource(set, old, next)
	v.judgeVariables(set, old, next)
}

// getsOtherSource reports whether the next pod has a volume, and takes it from elsewhere than the old.
func getsOtherSource(old, next *podSpec, volume string) bool {
	return next.source(volume) != "" && next.source(volume) != old.source(volume)
}

// judgeCertificate refuses a certificate that pods which enforce TLS may not trust. Another Secret
// is safe if this command, which has reached those pods, trusts only that Secret's authority. A
// certificate from an issuer may not exist yet, so it is safe only from the same issuer.
func (v *verdict) judgeCertificate(old, next *podSpec) {
	isUnverified := getsOtherSource(old, next, "certificate") && !v.verifies && next.Issuer == ""
	hasNewIssuer := next.Issuer != "" && next.Issuer != old.Issuer
	mayBeUntrusted := isUnverified || hasNewIssuer
	if old.mode("tls.server.mode") == "enforcing" && mayBeUntrusted {
		v.refuse("the running pods may not trust another tlsSecret or issuer. First upgrade with tlsMode=permissive")
	}
}

// judgeClusterSecret refuses another Secret whose content cannot be compared. This command connects
// with the wanted one, so enforcing servers refuse it if it differs. Permissive ones accept any.
func (v *verdict) judgeClusterSecret(old, next *podSpec) {
	if old.mode("clusterAuthMode") == "permissive" && getsOtherSource(old, next, "membership") {
		v.refuse("the running pods may have another secret. Keep clusterSecret=%s.", old.source("membership"))
	}
}

// judgeUsersSecret refuses to take the users from servers that demand a signature.
func (v *verdict) judgeUsersSecret(set string, old, next *podSpec) {
	before := v.lastSettings[set]
	isClosed := before["authenticationEnabled"] == "true" || before["aclEnable"] == "true"
	if isClosed && old.source("users") != "" && next.source("users") == "" {
		v.refuse("closed servers need usersSecret. First upgrade with clusterAuthMode=permissive")
	}
}

// judgeFileOwner refuses another user while Kubernetes would leave the files of a store as they
// are. A proxy has no store, and root can write any.
func (v *verdict) judgeFileOwner(set string, old, next *podSpec) {
	keepsOwners := next.SecurityContext.FSGroup == old.SecurityContext.FSGroup &&
		next.SecurityContext.FSGroupChangePolicy == "OnRootMismatch"
	if keepsOwners && set != status.PartProxy && next.user() != 0 && next.user() != old.user() {
		v.refuse("another user cannot write the stores. Set merge.pod.spec.securityContext.fsGroupChangePolicy=Always")
	}
}

// judgeZoneSource refuses to leave replicas without a zone. A replica learns its zone from its
// node, or has it in its settings.
func (v *verdict) judgeZoneSource(set string, old, next *podSpec) {
	hasZone := func(pod *podSpec, values settings) bool {
		namesZone := values["brokerZone"] != "" && values["brokerZone"] != placeholderZone
		return pod.learnsZone() || namesZone
	}
	if hasZone(old, v.lastSettings[set]) && !hasZone(next, v.settings[set]) {
		v.refuse("the replicas of %s would lose their zones. Keep zones.enabled or brokerZone.", set)
	}
}

// judgeVariables refuses a change of a broker's harmful variables whose values the pod takes from
// elsewhere. This command can see such a value only if its own process has the same variables.
func (v *verdict) judgeVariables(set string, old, next *podSpec) {
	isBrokerGroup := v.groups[set] > 0
	seesValues := slices.Contains(v.sameVariables, set)
	_, from := old.variables()
	_, to := next.variables()
	if isBrokerGroup && !seesValues && !maps.Equal(from, to) {
		v.refuse("the changed variables of %s cannot be checked. Put their settings into its config.", set)
	}
}
