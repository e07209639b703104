package follower

import (
	"encoding/json"
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
)

// The limits for the texts in a report, in bytes. JSON can take six bytes for one, and a report with two reasons must still fit.
const maxReason, maxValue = 1 << 10, 200

// Report returns what the daemon says about the cluster's file, or nil if it doesn't follow the file. Don't modify the result.
func (f *Follower) Report() *replica.SettingsReport {
	if f == nil {
		return nil
	}
	return f.report.Load()
}

// reportChanging tells a rollout that the daemon may restart, so that it doesn't restart another master at the same time.
func (f *Follower) reportChanging() {
	f.report.Store(&replica.SettingsReport{
		Machine: f.member.Machine, Host: f.member.Host, Process: f.process, Revision: f.state.Kept.Number, Changing: true,
	})
}

// reportOf describes a daemon that has started with the state's running revision.
func reportOf(m *clusterfile.Member, s clusterfile.State) replica.SettingsReport {
	r := replica.SettingsReport{Machine: m.Machine, Host: m.Host, Revision: s.Kept.Number, Unadopted: s.Kept.Number == 0 && m.HasLongFile()}
	switch {
	case s.Trying == nil:
		r.Failure = s.Failure
	case s.Trying.Trial.ID == "":
		r.Changing = true
	default:
		r.Revision, r.Trial = s.Trying.Revision.Number, s.Trying.Trial.ID
	}
	return r
}

// shortCheck returns a check with short texts, which takes at most half of a report.
func shortCheck(c replica.SettingsCheck) *replica.SettingsCheck {
	c.Problem = display.Ends(c.Problem, maxReason)
	for i, change := range c.Changes {
		c.Changes[i].Old, c.Changes[i].New = display.Excerpt(change.Old, maxValue), display.Excerpt(change.New, maxValue)
	}
	c.Changes = shortList(c.Changes, replica.SettingChange{Path: "..."}, replica.MaxSettingsReport*3/8)
	c.Overridden = shortPaths(c.Overridden)
	return &c
}

func shortPaths(paths []string) []string {
	return shortList(paths, "...", replica.MaxSettingsReport/16)
}

// shortList returns the first elements that fit into a number of bytes, as JSON. If there are more, rest stands for them.
func shortList[T any](list []T, rest T, room int) []T {
	for i, element := range list {
		text, _ := json.Marshal(element) // can't fail
		if room -= len(text) + len(","); room < 0 {
			return append(slices.Clone(list[:i]), rest)
		}
	}
	return list
}
