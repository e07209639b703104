package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

// Site returns the settings that determine the default network of the team's jobs.
func (t *Team) Site() job.Site {
	return job.Site{Default: t.DefaultNetwork, TeamDefault: t.Settings().DefaultNetwork, HasCluster: t.hasCluster.Load()}
}

// ChooseNetworks applies the default network to the jobs of a submission, and seals its previews. Call it after Normalize.
func (t *Team) ChooseNetworks(s *job.Submission) error {
	site, open := t.Site(), openPreviews(t.State(), s)
	for n := range s.Jobs {
		if err := s.Jobs[n].ChooseNetwork(site, t.State().Job(s.Jobs[n].Name)); err != nil {
			return err
		}
		if !open[s.Jobs[n].Group()] {
			s.Jobs[n].Seal()
		}
		if err := checkReach(&s.Jobs[n], t.Store.API()); err != nil {
			return err
		}
	}
	return nil
}

// openPreviews returns the previews that have no private networks yet, and that a submission doesn't deploy as a whole. If it sealed
// the jobs that it restarts, scales or adds, they would lose the rest of their preview.
func openPreviews(state *job.State, s *job.Submission) map[string]bool {
	if s.Release != nil || !slices.ContainsFunc(s.Jobs, func(spec job.Spec) bool { return spec.Preview }) {
		return nil
	}
	deployed, open := map[string]bool{}, map[string]bool{}
	for _, spec := range s.Jobs {
		deployed[spec.Name] = !slices.Contains(s.Scaled, spec.Name)
	}
	for _, j := range state.Jobs() {
		spec := j.Spec()
		lasting := !j.Stopped && !spec.OneOff && spec.DispatchOf == ""
		if spec.Preview && lasting && !deployed[j.Name] && spec.Task.OnCluster() && len(spec.Task.PrivateNetworks) == 0 {
			open[spec.Group()] = true
		}
	}
	return open
}

// noteNetwork records whether any agent has the "cluster" network. The flag stays set even if those agents disconnect.
func (t *Team) noteNetwork(agents []*fleet.Agent) {
	if slices.ContainsFunc(agents, func(a *fleet.Agent) bool { return a.Attributes[clusternet.Attribute] == "true" }) {
		t.hasCluster.Store(true)
	}
}

// networkNotes returns warnings about the jobs' networks, by job name.
func (t *Team) networkNotes(specs []job.Spec) map[string][]string {
	notes, inside := map[string][]string{}, namesOnCluster(t.State(), specs)
	for n := range specs {
		s := &specs[n]
		if skipped := s.DefaultNetwork(t.Site()); skipped != "" {
			notes[s.Name] = append(notes[s.Name], fmt.Sprintf("the job stays on its agents' network; to move it, set networks = [%q] in the task", skipped))
		}
		if hint := t.outsideHint(s, inside); hint != "" {
			notes[s.Name] = append(notes[s.Name], hint)
		}
	}
	return notes
}

func (t *Team) firstOutsideHint(specs []job.Spec) string {
	if !slices.ContainsFunc(specs, func(s job.Spec) bool { return !s.Task.OnCluster() }) {
		return ""
	}
	inside := namesOnCluster(t.State(), specs)
	for n := range specs {
		if hint := t.outsideHint(&specs[n], inside); hint != "" {
			return hint
		}
	}
	return ""
}

// namesOnCluster returns the DNS names of the jobs that will be on the "cluster" network once specs are stored.
func namesOnCluster(state *job.State, specs []job.Spec) map[string]bool {
	names := map[string]bool{}
	for _, j := range state.Jobs() {
		if !j.Stopped && j.Spec().Task.OnCluster() {
			names[job.DNSName(j.Name)] = true
		}
	}
	for n := range specs {
		names[job.DNSName(specs[n].Name)] = specs[n].Task.OnCluster()
	}
	return names
}

// outsideHint warns if a job outside the "cluster" network seems to connect to a job on that network. The connection would be refused.
func (t *Team) outsideHint(s *job.Spec, inside map[string]bool) string {
	task := &s.Task
	if task.OnCluster() {
		return ""
	}
	endsName := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-._", r)
	}
	for _, text := range slices.Concat([]string{task.Command}, task.Args, slices.Sorted(maps.Values(task.Env))) {
		for word := range strings.FieldsFuncSeq(text, endsName) {
			if name := strings.TrimSuffix(word, "."+t.Domain); inside[name] {
				return fmt.Sprintf("%s mentions %s, which is on the network %q; to connect to it, %[1]s needs networks = [%[3]q] in its task",
					s.Name, name, clusternet.Name)
			}
		}
	}
	return ""
}
