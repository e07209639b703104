package access

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
)

// expandScale moves the jobs that don't autoscale from s.Scale to s.Jobs, with their new counts, so that they pass the same checks
// as any new version. It leaves the jobs that the caller may not view, because an error could reveal their settings.
func (t *Team) expandScale(ctx context.Context, s *job.Submission) error {
	if len(s.Scale) == 0 || len(s.Scale) > scheduler.MaxSubmission || len(s.Jobs)+len(s.Stop)+len(s.Secrets) > 0 || s.Restart {
		return nil
	}
	state, expect := t.state(), map[string]int{}
	s.Scale = maps.Clone(s.Scale)
	for _, name := range slices.Sorted(maps.Keys(s.Scale)) {
		j := state.Job(name)
		visible, err := t.isVisible(ctx, j)
		if err != nil {
			return err
		}
		if !visible || j.Spec().Autoscale != nil {
			continue
		}
		spec, err := cloneSpec(j.Spec())
		if err != nil {
			return fmt.Errorf("copy job %q: %w", name, err)
		}
		spec.Count = new(s.Scale[name])
		s.Jobs = append(s.Jobs, spec)
		s.Scaled = append(s.Scaled, name)
		expect[name] = j.Current().Number
		delete(s.Scale, name)
	}
	maps.Copy(expect, s.Expect)
	s.Expect = expect
	return nil
}

// cloneSpec returns a deep copy. Normalize writes through a spec's pointers, and stored specs must never change.
func cloneSpec(s *job.Spec) (clone job.Spec, _ error) {
	data, err := json.Marshal(s)
	err = cmp.Or(err, json.Unmarshal(data, &clone))
	return clone, err
}
