package access

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/pull"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// lookup is an image whose tag a change needs to have looked up.
type lookup struct {
	spec *job.Spec
	task *job.Task
	// asked is set if the change asks for the tag's newest image. Otherwise, the lookup only finds a first digest.
	asked bool
	// stored is set if a job's current version has the image, and pinned if a job has a digest for it already.
	stored, pinned bool
	answer         pull.Answer
}

// pinning decides which digests the jobs of a change get.
type pinning struct {
	*Change

	state *job.State
	// lookups is by image, so that all jobs that name a tag get the same digest.
	lookups map[string]*lookup
	// index reads the team's versions only once, and only if a job needs them.
	index func() storedDigests
}

// newPinning gives the jobs of a normalized change the digests that need no lookup, and notes the others.
func newPinning(state *job.State, ch *Change) *pinning {
	p := &pinning{Change: ch, state: state, lookups: map[string]*lookup{}}
	p.index = sync.OnceValue(func() storedDigests { return digestsIn(state) })
	for n := range ch.Jobs {
		p.settle(&ch.Jobs[n])
	}
	return p
}

// storedDigests is what a team's versions say about tags.
type storedDigests struct {
	// known has all that tags have meant, as NAME@DIGEST. groups has what they mean now, by group.
	known  map[string]bool
	groups map[string]job.Digests
}

func digestsIn(state *job.State) storedDigests {
	d := storedDigests{map[string]bool{}, map[string]job.Digests{}}
	for _, j := range state.Jobs() {
		for _, v := range j.Versions {
			for _, t := range v.Spec.Pinnable() {
				d.known[t.ExactImage()] = true
			}
		}
		if group := path.Dir(j.Name); group != "." && !j.Stopped && !j.Spec().OneOff && j.Spec().DispatchOf == "" {
			now := j.Spec().Digests()
			maps.DeleteFunc(now, func(_, digest string) bool { return digest == "" })
			d.groups[group] = job.Merge(d.groups[group], now)
		}
	}
	return d
}

// settle gives a job's images the digest that the client has copied from a stored version, or else that of the job's current
// version, or else that of its group. A client can't choose any other, or one allowed tag would allow its whole repository.
func (p *pinning) settle(s *job.Spec) {
	s.SetDigests(func(t *job.Task) string {
		if t.ImageDigest == "" || p.Restart || !p.index().known[t.ExactImage()] {
			return ""
		}
		return t.ImageDigest
	})
	sent, current := s.Digests(), p.current(s)
	for image := range sent {
		// A stopped job may have the image of a release that has failed.
		if _, stored := current[image]; (!stored || p.state.Job(s.Name).Stopped) && path.Dir(s.Name) != "." {
			s.AddDigests(job.Digests{image: p.index().groups[path.Dir(s.Name)][image]})
		}
	}
	s.AddDigests(current)
	for _, t := range s.Pinnable() {
		_, stored := current[t.Image]
		copied := sent[t.Image] != "" || slices.Contains(p.Scaled, s.Name)
		asked := p.Pull || t.ForcePull && !copied || p.Restart && stored && p.state.Job(s.Name).MixedImage() == t.Image
		if asked || t.ImageDigest == "" && !stored && !p.runsOnce() {
			l := cmp.Or(p.lookups[t.Image], &lookup{spec: s, task: t})
			l.asked, l.stored, l.pinned = l.asked || asked, l.stored || stored, l.pinned || t.ImageDigest != ""
			p.lookups[t.Image] = l
		}
	}
}

// current returns the digests of a job's current version, or nil if the job is new. An image without a digest stays so, because its
// instances will tell. But if the job has never worked, or is about to run another batch task, the image counts as new.
func (p *pinning) current(s *job.Spec) job.Digests {
	j := p.state.Job(s.Name)
	if j == nil || j.Purge {
		return nil
	}
	digests := j.Spec().Digests()
	otherBatch := s.Type == job.Batch && !sameJSON(s.Task.WithoutDigests(), j.Spec().Task.WithoutDigests())
	if otherBatch || j.Stable == 0 && j.Deployment.Phase == job.Failed {
		maps.DeleteFunc(digests, func(_, digest string) bool { return digest == "" })
	}
	return digests
}

// runsOnce reports whether the change has only one instance, and only once. Such a job needs no lookup, since no other instance has to
// match. As under Docker, it uses the image that its agent has, and so doesn't count against a registry's limits.
func (p *pinning) runsOnce() bool {
	s := &p.Jobs[0]
	return len(p.Jobs) == 1 && s.Type == job.Batch && *s.Count == 1 && s.Cron == nil && len(s.Parameters) == 0
}

// lookUp has agents look up the tags, and gives the jobs the digests. Call it only for a change that the policies allow, because it
// uses the team's credentials. If the change asks for an image that can't be found, lookUp returns an error, since the jobs would
// otherwise seem to be up to date.
func (p *pinning) lookUp(ctx context.Context, t *Team, notes map[string]string) error {
	if err := p.ask(ctx, t); err != nil {
		return err
	}
	for _, image := range slices.Sorted(maps.Keys(p.lookups)) {
		switch l := p.lookups[image]; {
		case l.answer.Digest != "":
		case l.asked && (l.pinned || l.answer.Failed && (l.stored || p.Pull)):
			return fmt.Errorf("%w: the job %s stays as it is, because its image %.200s can't be looked up: %s",
				job.ErrConflict, l.spec.Name, image, l.answer.Problem)
		case l.answer.Failed || l.asked && l.stored:
			notes[image] = fmt.Sprintf("the image %.200s can't be looked up, so it may be an agent's old copy: %s", image, l.answer.Problem)
		}
	}
	p.apply()
	return nil
}

// ask fills in the answers of the lookups.
func (p *pinning) ask(ctx context.Context, t *Team) error {
	admit.From(ctx).Pause() // the team's other changes must not wait for a registry
	var group errgroup.Group
	secrets := job.Merge(p.state.Secrets, p.Secrets)
	for _, l := range p.lookups {
		v := &job.Version{Spec: *l.spec, ImageDefaults: job.ImageDefaults(p.state.Job(l.spec.Name)), Secrets: secrets}
		group.Go(func() (err error) {
			l.answer, err = t.team.LookUp(ctx, v, l.task, !l.asked)
			return err
		})
	}
	return group.Wait()
}

// apply gives the jobs the digests that the lookups have found.
func (p *pinning) apply() {
	p.Jobs = slices.Clone(p.Jobs) // the loop may still read the specs of the lookups
	for n := range p.Jobs {
		s := &p.Jobs[n]
		current := p.current(s)
		s.SetDigests(func(t *job.Task) string {
			_, stored := current[t.Image]
			switch l := p.lookups[t.Image]; {
			case l == nil || s.PullsEachRun(t) || stored && !l.asked:
				return t.ImageDigest
			case l.asked:
				return cmp.Or(l.answer.Digest, t.ImageDigest)
			default:
				return cmp.Or(t.ImageDigest, l.answer.Digest)
			}
		})
	}
}

// ages says how old the digests are that a job keeps for the tag "latest", by image. People expect that tag to be the newest image.
func (p *pinning) ages(s *job.Spec, notes map[string]string) {
	j := p.state.Job(s.Name)
	if j == nil || slices.Contains(p.Scaled, s.Name) {
		return
	}
	for image, digest := range s.Digests() {
		if l := p.lookups[image]; digest != "" && digest == j.Spec().Digests()[image] && job.IsLatest(image) && (l == nil || !l.asked) {
			notes[image] = fmt.Sprintf("%.200s is still the image of %s ago (%.19s); to look for a newer one, add --pull",
				image, describeAge(time.Since(j.FirstWith(image).Time)), digest)
		}
	}
}

func describeAge(d time.Duration) string {
	const day = 24 * time.Hour
	if d >= 2*day {
		return fmt.Sprintf("%d days", d/day)
	}
	return strings.Replace(d.Round(time.Second).String(), "m0s", "m", 1)
}

// finish looks up the tags, and returns what to tell the user, by image.
func (p *pinning) finish(ctx context.Context, t *Team) (notes map[string]string, _ error) {
	notes = map[string]string{}
	if len(p.lookups) > 0 {
		if err := p.lookUp(ctx, t, notes); err != nil {
			return nil, err
		}
	}
	for n := range p.Jobs {
		p.ages(&p.Jobs[n], notes)
	}
	return notes, nil
}

// pin gives the jobs of a prepared change their digests, and returns what to tell the user about them.
func (t *Team) pin(ctx context.Context, ch *Change) (note string, _ error) {
	p := newPinning(t.state(), ch)
	if len(p.lookups) > 0 {
		if err := t.Check(ctx, *ch); err != nil {
			return "", err
		}
	}
	notes, err := p.finish(ctx, t)
	return strings.Join(slices.Sorted(maps.Values(notes)), "; "), err
}

// plan returns the plans of a change. It makes only the lookups that can change a plan, and none for a change that would be denied.
func (p *pinning) plan(ctx context.Context, t *Team, denied bool) ([]job.Plan, error) {
	maps.DeleteFunc(p.lookups, func(_ string, l *lookup) bool { return denied || !l.asked || !l.stored })
	notes, err := p.finish(ctx, t)
	if err != nil {
		return nil, err
	}
	plans, err := t.team.Plan(ctx, p.Submission)
	for n := range min(len(plans), len(p.Jobs)) {
		for _, image := range slices.Sorted(maps.Keys(p.Jobs[n].Digests())) {
			if notes[image] != "" {
				plans[n].Notes = append(plans[n].Notes, notes[image])
			}
		}
	}
	return plans, err
}
