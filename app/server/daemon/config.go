package daemon

import (
	"cmp"
	"fmt"
	"os"
	"slices"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/remoting"
)

// load reads a component's configuration from all sources.
func load[T any, P conf.Of[T]](f *serverFlags) (*T, []conf.Finding, error) {
	properties := conf.JavaProperties(os.LookupEnv)
	tlsFile := cmp.Or(os.Getenv("TLS_CONFIG_FILE"), properties["tls.config.file"])
	tlsPath := cmp.Or(tlsFile, remoting.TLSConfigFile)
	overrides, err := remoting.TLSOverrides(vfs.OS{}, tlsPath)
	if err != nil {
		return nil, nil, err
	}
	if f.file != "" {
		f.read = append(f.read, f.file)
	}
	if overrides != nil {
		f.read = append(f.read, tlsPath)
	}
	var findings []conf.Finding
	if overrides == nil {
		overrides = map[string]string{}
		if tlsFile != "" {
			findings = append(findings, conf.Finding{Kind: conf.Suspicious, Source: "environment",
				Key: "tls.config.file", Value: tlsFile, Detail: "the file does not exist"})
		}
	}
	if properties["tls.server.mode"] != "" { // Java takes the mode only from the -D option.
		delete(overrides, "tls.server.mode")
	}
	if _, err := pod.FromEnvironment(); err != nil {
		return nil, nil, err
	}
	if f.names != "" {
		overrides["namesrvAddr"] = f.names
	}
	cfg, report, err := conf.LoadTolerant[T, P](f.file, overrides, os.LookupEnv)
	findings = append(findings, report.Findings...)
	if err != nil { // A misspelled key often explains the error.
		PrintFindings(findings)
	}
	return cfg, findings, err
}

// PrintFindings writes the findings of a configuration to the standard error.
func PrintFindings(findings []conf.Finding) {
	for _, finding := range findings {
		fmt.Fprintln(os.Stderr, "warning:", finding)
	}
}

// mergeFindings joins the findings of two components that read the same file. A key is reported as
// unused only if neither uses it.
func mergeFindings(first, second []conf.Finding) (merged []conf.Finding) {
	unused := func(f conf.Finding) bool { return f.Kind == conf.Unknown || f.Kind == conf.NotSupported }
	for _, f := range first {
		if !unused(f) || slices.ContainsFunc(second, func(g conf.Finding) bool { return unused(g) && g.Key == f.Key }) {
			merged = append(merged, f)
		}
	}
	for _, f := range second {
		if !unused(f) && !slices.Contains(merged, f) {
			merged = append(merged, f)
		}
	}
	return merged
}

// configText returns the output of -p or -m.
func configText(c conf.Component, importantOnly bool) (text []byte) {
	if !importantOnly {
		return conf.Text(c)
	}
	for _, p := range conf.Important(c) {
		text = conf.AppendProperty(text, p.Key, p.Value)
	}
	return text
}
