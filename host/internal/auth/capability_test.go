package auth

import (
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/docker"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Policies see the capabilities that a task would gain, and no others.
func TestPoliciesSeeOnlyGainedCapabilities(t *testing.T) {
	t.Parallel()
	const usual = "CAP_MKNOD CAP_NET_RAW" // what root on the machine has if it asks for nothing
	for parameters, want := range map[string]struct{ asRoot, asUser, inNamespace string }{
		"cap-drop=CHOWN":                                    {usual, "", ""},
		"cap-drop=ALL cap-add=SETUID":                       {usual, "CAP_SETUID", ""},
		"cap-drop=ALL cap-add=AUDIT_WRITE":                  {"CAP_AUDIT_WRITE", "CAP_AUDIT_WRITE", ""},
		"cap-add=NET_ADMIN":                                 {"CAP_NET_ADMIN", "CAP_NET_ADMIN", "CAP_NET_ADMIN"},
		"cap-drop=KILL label=added_capabilities=CAP_SETUID": {usual, "CAP_SETUID", ""},
	} {
		d := &mesos.ContainerInfo_DockerInfo{}
		for p := range strings.FieldsSeq(parameters) {
			key, value, _ := strings.Cut(p, "=")
			d.Parameters = append(d.Parameters, &mesos.Parameter{Key: &key, Value: &value})
		}
		info := &mesos.TaskInfo{Container: &mesos.ContainerInfo{Type: mesos.ContainerInfo_DOCKER.Enum(), Docker: d}}
		docker.Translate(info)
		for trust, want := range map[containerizer.Trust]string{
			containerizer.AsRoot: want.asRoot, containerizer.AsUser: want.asUser, containerizer.InNamespace: want.inNamespace,
		} {
			var got []string
			if items := capabilities(info, trust).Items(); items != nil {
				for n := range items.Len() {
					got = append(got, items.At(n).Text())
				}
			}
			if !slices.Equal(got, strings.Fields(want)) {
				t.Errorf("%s with trust %v: got %q, want %q", parameters, trust, got, want)
			}
		}
	}
}
