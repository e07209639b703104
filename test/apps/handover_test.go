//go:build linux

package apps

import (
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

func TestNewVolumesGetTheInstancesFiles(t *testing.T) {
	t.Parallel()
	shared := t.TempDir()
	saveDebianImage(t, shared, "rows", v1.Config{Volumes: map[string]struct{}{"/rows": {}}})
	lan.RunMachines(t, shared, "cluster 2; teams shop\n"+lan.Source(t, "testdata/handover.sh"), `^All files have stayed`)
}
