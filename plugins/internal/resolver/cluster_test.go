//go:build linux

package resolver

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

func TestCNINetworkNamedClusterIsNotMezzos(t *testing.T) {
	t.Parallel()
	c := isolator.Container{Instance: "agent", ID: "web"}
	for path, want := range map[string]bool{netns.Path(c): false, netns.ClusterPath(c): true} {
		r := &isolator.LaunchRequest{
			Spec: isolator.Spec{Container: c, Networks: []isolator.Network{{Name: "cluster"}}},
			Plan: isolator.Plan{Namespaces: []isolator.Namespace{{Type: isolator.NetworkNamespace, Path: path}}},
		}
		if got := onCluster(r); got != want {
			t.Errorf("with the namespace %s, got %v", path, got)
		}
	}
}
