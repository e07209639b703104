package scheduler

import (
	"cmp"
	"encoding/json"
	"regexp"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/evacuate"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	calls "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

const noReports = "{}"

type frameworkLabels struct {
	// drains, borrowing and pulling are the values that were last sent to the master.
	drains             string
	borrowing, pulling bool
	// user is the framework's original user, which the master still requires in updates. It's set only if the team's user has changed.
	user string
}

// announce passes an inverse offer to the core.
func (s *session) announce(o *mesos.InverseOffer) {
	id, agent, u := o.GetId().GetValue(), o.GetAgentId().GetValue(), o.GetUnavailability()
	cause := lending.CauseOf(o)
	if cause == lending.TakeBack {
		s.core.Queue.GiveBack(id, agent, fleet.NewRoom(usable(o.GetResources())).Amounts, lending.Deadline(o))
		return
	}
	if cause == lending.Drain {
		s.core.Rollouts.AnnounceDrain(id, agent, time.Unix(0, u.GetStart().GetNanoseconds()).UTC(), time.Duration(u.GetDuration().GetNanoseconds()))
		return
	}
	start, end := period(u)
	s.core.Fleet.Announce(id, agent, start, end)
}

// sendLabels sends the framework's labels if they have changed. The labels report drain progress, and whether the team
// wants to borrow. If the team is pulling images, the update also asks the master for offers that contain only disk.
func (s *session) sendLabels(borrowing, pulling bool) {
	reports := map[string]evacuate.Report{}
	for agent, r := range s.core.Rollouts.DrainReports() {
		reports[agent] = evacuate.Report(r)
	}
	text, _ := json.Marshal(reports) // can't fail: the times are in range
	same := string(text) == cmp.Or(s.labels.drains, noReports) && borrowing == s.labels.borrowing && pulling == s.labels.pulling
	if same || s.backlog.full() {
		return
	}
	begins := borrowing && !s.labels.borrowing
	s.labels.drains, s.labels.borrowing, s.labels.pulling = string(text), borrowing, pulling
	info := s.team.FrameworkInfo()
	info.Roles, info.User = append(info.Roles, s.roles...), new(cmp.Or(s.labels.user, info.GetUser()))
	info.Labels = s.labels.message()
	if pulling {
		info.OfferFilters = map[string]*mesos.OfferFilters{info.Roles[0]: offersForPulls()}
	}
	update := &calls.Call_UpdateFramework{FrameworkInfo: info}
	if s.suppressed {
		update.SuppressedRoles = info.Roles
	}
	s.framework.Send(&calls.Call{Type: calls.Call_UPDATE_FRAMEWORK.Enum(), UpdateFramework: update})
	if begins && !s.suppressed {
		s.framework.Revive() // get declined offers back, because a task may need ordinary resources along with borrowed ones
	}
}

// offersForPulls returns a filter that also accepts disk-only offers, because a team at its quota limit gets no other offers.
func offersForPulls() *mesos.OfferFilters {
	least := &mesos.OfferFilters_MinAllocatableResources{}
	for name, amount := range map[string]float64{"cpus": job.MinExecutorCPUs, "mem": job.MinExecutorMem, "disk": job.PullDisk} {
		set := map[string]*mesos.Value_Scalar{name: {Value: &amount}}
		least.Quantities = append(least.Quantities, &mesos.OfferFilters_ResourceQuantities{Quantities: set})
	}
	return &mesos.OfferFilters{MinAllocatableResources: least}
}

func (l frameworkLabels) message() *mesos.Labels {
	return labelsOf(map[string]string{evacuate.Label: l.drains, evacuate.NoticeLabel: "true", lending.FrameworkLabel: strconv.FormatBool(l.borrowing)})
}

var firstUser = regexp.MustCompile(`'FrameworkInfo.user' .* from '(.+)' to '`)

// reportRejected reports whether a rejected call came from sendLabels. If the master rejected the call because the
// framework's user has changed, reportRejected arranges to resend the labels with the original user.
func (s *session) reportRejected(call *calls.Call, err error) bool {
	if reports, _ := evacuate.Reports(call.GetUpdateFramework().GetFrameworkInfo()); reports == nil {
		return false
	}
	if match := firstUser.FindStringSubmatch(err.Error()); match != nil {
		s.post(func() {
			if s.labels.user != match[1] {
				s.labels = frameworkLabels{user: match[1]}
			}
		})
	} else {
		s.team.Log.Warn("cannot update the framework's labels for drains and borrowing", "error", err)
	}
	return true
}
