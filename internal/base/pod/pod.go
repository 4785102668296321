// Package pod names the Kubernetes pod in which a server runs.
package pod

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
)

// Field is the ext field, and the key of a broker's status, that holds an encoded Pod.
const Field = "castorPod"

// Pod is the zero value outside Kubernetes, and for a server that does not say.
type Pod struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Node      string `json:"node,omitempty"`
}

var encoded = regexp.MustCompile(`^([a-z0-9-]{1,63})/([a-z0-9.-]{1,253})/([a-z0-9.-]{0,253})$`)

// Parse is the reverse of Encode. It returns the zero value with an error.
func Parse(text string) (Pod, error) {
	if text == "" {
		return Pod{}, nil
	}
	parts := encoded.FindStringSubmatch(strings.Clone(text))
	if parts == nil {
		return Pod{}, fmt.Errorf("%.60q is not NAMESPACE/POD/NODE", text)
	}
	return Pod{parts[1], parts[2], parts[3]}, nil
}

// Encode returns the form for Field, which is empty for a pod without a name.
func (p Pod) Encode() string {
	if p.Name == "" {
		return ""
	}
	return p.Namespace + "/" + p.Name + "/" + p.Node
}

// FromEnvironment returns the pod that the variables of this process name.
func FromEnvironment() (Pod, error) {
	p, err := Parse(Pod{os.Getenv("CASTOR_NAMESPACE"), os.Getenv("CASTOR_POD"), os.Getenv("CASTOR_NODE")}.Encode())
	if err != nil {
		err = fmt.Errorf("CASTOR_NAMESPACE, CASTOR_POD and CASTOR_NODE: %w", err)
	}
	return p, err
}

// Own is FromEnvironment for a server, whose command has refused bad variables at the start.
func Own() Pod {
	p, _ := FromEnvironment()
	return p
}

// Is reports whether both name one pod, which may have moved to another node.
func (p Pod) Is(other Pod) bool {
	return p.Name != "" && p.Name == other.Name && p.Namespace == other.Namespace
}

// Ordinal returns the number of a pod in its StatefulSet.
func (p Pod) Ordinal() (n int, known bool) {
	n, err := strconv.Atoi(p.Name[strings.LastIndex(p.Name, "-")+1:])
	return n, err == nil
}

// String names the pod and its node as kubectl takes them. It is empty for the zero value.
func (p Pod) String() string {
	switch {
	case p.Name == "":
		return ""
	case p.Node == "":
		return "pod/" + p.Name
	}
	return "pod/" + p.Name + " node/" + p.Node
}

// After returns a text about a server, followed by its pod if it has one.
func (p Pod) After(text string) string {
	if p.Name == "" {
		return text
	}
	return text + " (" + p.String() + ")"
}
