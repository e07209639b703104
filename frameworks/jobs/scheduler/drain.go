package scheduler

import (
	"cmp"
	"encoding/json"
	"regexp"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/evacuate"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	calls "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// noReports is the JSON of no reports.
const noReports = "{}"

// drainLabel is the framework's label for drains.
type drainLabel struct {
	// sent is the value that the master has, or will have.
	sent string
	// user is the framework's first one, if the team has another now. The master refuses updates without it.
	user string
}

// announce passes an inverse offer to the core.
func (s *session) announce(o *mesos.InverseOffer) {
	id, agent, u := o.GetId().GetValue(), o.GetAgentId().GetValue(), o.GetUnavailability()
	if evacuate.IsWindow(u) {
		s.core.Rollouts.AnnounceDrain(id, agent, time.Unix(0, u.GetStart().GetNanoseconds()).UTC(), time.Duration(u.GetDuration().GetNanoseconds()))
		return
	}
	start, end := period(u)
	s.core.Fleet.Announce(id, agent, start, end)
}

// reportDrains tells `mezzo agent drain` how far the team has come, if that has changed.
func (s *session) reportDrains() {
	reports := map[string]evacuate.Report{}
	for agent, r := range s.core.Rollouts.DrainReports() {
		reports[agent] = evacuate.Report(r)
	}
	text, _ := json.Marshal(reports) // its times fit into nanoseconds
	if string(text) == cmp.Or(s.drains.sent, noReports) || s.backlog.full() {
		return
	}
	s.drains.sent = string(text)
	info := s.team.frameworkInfo()
	info.Roles, info.User = append(info.Roles, s.roles...), new(cmp.Or(s.drains.user, info.GetUser()))
	info.Labels = labelsOf(map[string]string{evacuate.Label: s.drains.sent})
	update := &calls.Call_UpdateFramework{FrameworkInfo: info}
	if s.suppressed {
		update.SuppressedRoles = info.Roles
	}
	s.framework.Send(&calls.Call{Type: calls.Call_UPDATE_FRAMEWORK.Enum(), UpdateFramework: update})
}

var firstUser = regexp.MustCompile(`'FrameworkInfo.user' .* from '(.+)' to '`)

// reportRejected reports whether a rejected call came from reportDrains, and repeats it if it only had the wrong user.
func (s *session) reportRejected(call *calls.Call, err error) bool {
	if reports, _ := evacuate.Reports(call.GetUpdateFramework().GetFrameworkInfo()); reports == nil {
		return false
	}
	if match := firstUser.FindStringSubmatch(err.Error()); match != nil {
		s.post(func() {
			if s.drains.user != match[1] {
				s.drains = drainLabel{user: match[1]}
			}
		})
	} else {
		s.team.Log.Warn("cannot report the progress of a drain", "error", err)
	}
	return true
}
