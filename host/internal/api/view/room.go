package view

import (
	"cmp"
	"context"
	"iter"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/protofield"
)

// WholeTasks yields each task once the response may have it in memory. Use it for tasks that are written in full.
func (v *Viewer) WholeTasks(ctx context.Context, all iter.Seq[*master.Task]) iter.Seq[*master.Task] {
	return func(yield func(*master.Task) bool) {
		for t := range all {
			if len(t.Encoded) > endpoint.LargeObject && !v.fits(ctx, shownSize(t.Encoded)) || !yield(t) {
				return
			}
		}
	}
}

// shownSize returns how many bytes of a TaskInfo can appear in its Task. That excludes data, which is often the largest field.
func shownSize(info []byte) int {
	const infoData = 6
	return len(info) - len(protofield.Find(info, infoData))
}

// fits waits until the response may have an object of that size in memory. If it returns false, Err says why.
func (v *Viewer) fits(ctx context.Context, size int) bool {
	err := v.Room.Make(ctx, size)
	v.err = cmp.Or(v.err, err)
	return err == nil
}
