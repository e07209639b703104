//go:build linux

package pull

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/container/clusterimage"
	"github.com/mezzo-cluster/mezzo/internal/image"
)

func TestTooManySchedulers(t *testing.T) {
	t.Parallel()
	for count, accepted := range map[int]bool{maxSchedulers: true, maxSchedulers + 1: false} {
		access := clusterimage.Access{Schedulers: slices.Repeat([]string{"https://127.0.0.1:1"}, count)}
		p := &puller{job: image.Job{DockerConfig: access.String()}}
		if _, err := p.newSchedulers(t.Context()); (err == nil) != accepted {
			t.Errorf("%d schedulers: %v", count, err)
		}
	}
}
