package launcher

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Usage asks every isolator about all containers at once and merges the answers. If an isolator can't answer, Usage
// returns its error together with the other isolators' figures. If no isolator measures a container's CPU time, the
// figures come from the operating system's process list. A default executor's figures include those of its tasks.
func (l *Launcher) Usage(ctx context.Context, ids []string) (map[string]containerizer.Usage, error) {
	var known []*container
	all, apart := map[string]*container{}, map[*container][]*container{}
	for _, id := range ids {
		if c := l.find(id); c != nil {
			known, all[id], apart[c] = append(known, c), c, l.confinedApart(c)
			for _, child := range apart[c] {
				all[child.id] = child
			}
		}
	}
	measured, err := l.measure(ctx, slices.Collect(maps.Values(all)))
	usage := make(map[string]containerizer.Usage, len(known))
	for _, c := range known {
		usage[c.id] = l.withChildren(c, apart[c], measured)
	}
	return usage, errors.Join(err, addProcessUsage(usage, known))
}

// measure returns the isolators' figures.
func (l *Launcher) measure(ctx context.Context, containers []*container) (_ map[string]containerizer.Usage, errs error) {
	usage := make(map[string]containerizer.Usage, len(containers))
	for _, c := range containers {
		usage[c.id] = containerizer.Usage{Timestamp: time.Now()}
	}
	for _, i := range l.limiters() {
		list := make([]isolator.Container, 0, len(containers))
		for _, c := range containers {
			if c.knownTo(i) {
				list = append(list, c.forIsolator(l.config.Instance, i))
			}
		}
		figures, err := i.Isolator.Usage(ctx, isolator.UsageRequest{Containers: list})
		if err != nil {
			errs = errors.Join(errs, fmt.Errorf("read usage: %w", i.named(err)))
		}
		for id, u := range figures {
			if into, ok := usage[id]; ok {
				usage[id] = mergeUsage(into, u)
			}
		}
	}
	return usage, errs
}

// mergeUsage returns into with every figure replaced that from knows.
func mergeUsage(into, from containerizer.Usage) containerizer.Usage {
	dst, src := reflect.ValueOf(&into).Elem(), reflect.ValueOf(from)
	for n := range src.NumField() {
		if field := src.Field(n); (field.Kind() == reflect.Pointer || field.Kind() == reflect.Slice) && !field.IsNil() {
			dst.Field(n).Set(field)
		}
	}
	return into
}

// addProcessUsage adds figures from the operating system's process list for containers that no isolator has measured.
func addProcessUsage(usage map[string]containerizer.Usage, containers []*container) error {
	ids := map[int]string{}
	var pids []int
	for _, c := range containers {
		if pid := c.status().Pid; pid > 0 && usage[c.id].CPUsUserTimeSecs == nil {
			ids[pid], pids = c.id, append(pids, pid)
		}
	}
	if len(pids) == 0 {
		return nil
	}
	figures, err := processUsage(pids)
	if err != nil {
		return fmt.Errorf("read usage of processes: %w", err)
	}
	for pid, u := range figures {
		told := usage[ids[pid]]
		u.Timestamp = told.Timestamp
		usage[ids[pid]] = mergeUsage(u, told)
	}
	return nil
}

// WithImages returns how many containers have an image, apart from nested ones.
func (l *Launcher) WithImages() (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.containers {
		if c.parent == nil && c.recorded().Image != nil {
			n++
		}
	}
	return n
}
