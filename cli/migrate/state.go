package migrate

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/maintenance"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/quota"
)

// Result says what the migration does with an Entry.
type Result string

// The possible results. Kept means that the destination already has a different value, and keeps that value.
const (
	Copied    Result = "copied"
	Replaced  Result = "replaced"
	Unchanged Result = "unchanged"
	Kept      Result = "kept"
)

// Entry is a role's quota or weight, or a machine's maintenance window.
type Entry struct {
	Kind   string `json:"kind"`
	Name   string `json:"name"`
	Value  string `json:"value"`
	Result Result `json:"result"`
	// Existing is the destination's value, if it differs from Value.
	Existing string `json:"existing,omitempty"`
	// Down is set if the machine is down in the source cluster. Only the machine's maintenance window is copied. The
	// machine isn't marked as down in the new cluster, because it may already have tasks there.
	Down bool `json:"down,omitempty"`

	// Exactly one of these fields is set.
	quota  *quota.QuotaConfig
	weight *mesos.WeightInfo
	window *maintenance.Window
}

// State is what operators have set in a master through its API.
type State []Entry

// ReadState reads the part of a master's state that the client may see. It only makes calls that change nothing.
func ReadState(ctx context.Context, c *client.Client) (State, error) {
	var answers []*master.Response
	for _, call := range []master.Call_Type{
		master.Call_GET_QUOTA, master.Call_GET_WEIGHTS, master.Call_GET_MAINTENANCE_SCHEDULE, master.Call_GET_MAINTENANCE_STATUS,
	} {
		r, err := c.Operator(ctx, &master.Call{Type: &call})
		if err != nil {
			return nil, fmt.Errorf("%s: %w", call, err)
		}
		if r.GetType().String() != call.String() {
			return nil, fmt.Errorf("%s: the answer isn't from a master's operator API", call)
		}
		answers = append(answers, r)
	}
	all := quotaEntries(answers[0].GetGetQuota().GetStatus())
	for _, w := range answers[1].GetGetWeights().GetWeightInfos() {
		if w.GetWeight() != 1 {
			all = append(all, Entry{Kind: "weight", Name: w.GetRole(), Value: fmt.Sprint(w.GetWeight()), weight: w})
		}
	}
	all = append(all, windowEntries(answers[2].GetGetMaintenanceSchedule().GetSchedule(), answers[3].GetGetMaintenanceStatus().GetStatus())...)
	slices.SortFunc(all, func(a, b Entry) int { return strings.Compare(a.key(), b.key()) })
	return all, nil
}

func (e Entry) key() string { return e.Kind + " " + e.Name }

func quotaEntries(status *quota.QuotaStatus) (all State) {
	configs := status.GetConfigs()
	if len(configs) == 0 { // before Mesos 1.9, a quota has only guarantees, which also act as its limits
		for _, info := range status.GetInfos() { //nolint:staticcheck // deprecated, but Mesos before 1.9 has no other field
			amounts := map[string]*mesos.Value_Scalar{}
			for _, r := range info.GetGuarantee() {
				amounts[r.GetName()] = &mesos.Value_Scalar{Value: new(amounts[r.GetName()].GetValue() + r.GetScalar().GetValue())}
			}
			configs = append(configs, &quota.QuotaConfig{Role: new(info.GetRole()), Guarantees: amounts, Limits: maps.Clone(amounts)})
		}
	}
	for _, q := range configs {
		maps.DeleteFunc(q.GetGuarantees(), func(_ string, s *mesos.Value_Scalar) bool { return s.GetValue() == 0 })
		if value := strings.TrimSpace(amountsText("guarantee", q.GetGuarantees()) + amountsText("limit", q.GetLimits())); value != "" {
			all = append(all, Entry{Kind: "quota", Name: q.GetRole(), Value: value, quota: q})
		}
	}
	return all
}

// amountsText formats amounts with three decimals, as masters do. It returns "" if there are no amounts.
func amountsText(title string, amounts map[string]*mesos.Value_Scalar) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(amounts)) {
		parts = append(parts, name+":"+strings.TrimSuffix(strings.TrimRight(fmt.Sprintf("%.3f", amounts[name].GetValue()), "0"), "."))
	}
	if parts == nil {
		return ""
	}
	return " " + title + " " + strings.Join(parts, ";")
}

func windowEntries(schedule *maintenance.Schedule, status *maintenance.ClusterStatus) (all State) {
	down := map[string]bool{}
	for _, id := range status.GetDownMachines() {
		down[machineName(id)] = true
	}
	for _, w := range schedule.GetWindows() {
		u := w.GetUnavailability()
		value := time.Unix(0, u.GetStart().GetNanoseconds()).UTC().Format(time.RFC3339)
		if d := u.GetDuration(); d != nil {
			value += " for " + time.Duration(d.GetNanoseconds()).String()
		}
		for _, id := range w.GetMachineIds() {
			one := &maintenance.Window{MachineIds: []*mesos.MachineID{id}, Unavailability: u}
			all = append(all, Entry{Kind: "maintenance", Name: machineName(id), Value: value, Down: down[machineName(id)], window: one})
		}
	}
	return all
}

func machineName(id *mesos.MachineID) string {
	return strings.TrimSpace(strings.ToLower(id.GetHostname()) + " " + id.GetIp())
}

// Compare sets each entry's Result by comparing the entry with the destination master's state.
func (s State) Compare(destination State, overwrite bool) {
	existing := map[string]string{}
	for _, e := range destination {
		existing[e.key()] = e.Value
	}
	for i, e := range s {
		switch old := existing[e.key()]; {
		case old == "":
			s[i].Result = Copied
		case old == e.Value:
			s[i].Result = Unchanged
		case overwrite:
			s[i].Result, s[i].Existing = Replaced, old
		default:
			s[i].Result, s[i].Existing = Kept, old
		}
	}
}

// Write sends the entries marked Copied or Replaced to a Mezzo master, in one atomic call per kind of entry. It removes nothing.
// Most agents haven't moved to the new cluster yet, so Write forces the master to accept guarantees that exceed its resources.
func (s State) Write(ctx context.Context, c *client.Client) error {
	quotas, weights, schedule := &master.Call_UpdateQuota{Force: new(true)}, &master.Call_UpdateWeights{}, &maintenance.Schedule{}
	for _, e := range s {
		switch {
		case e.Result != Copied && e.Result != Replaced:
		case e.quota != nil:
			quotas.QuotaConfigs = append(quotas.QuotaConfigs, e.quota)
		case e.weight != nil:
			weights.WeightInfos = append(weights.WeightInfos, e.weight)
		default:
			schedule.Windows = append(schedule.Windows, e.window)
		}
	}
	if len(quotas.GetQuotaConfigs()) > 0 {
		if _, err := c.Operator(ctx, &master.Call{Type: master.Call_UPDATE_QUOTA.Enum(), UpdateQuota: quotas}); err != nil {
			return fmt.Errorf("copy the quotas: %w", err)
		}
	}
	if len(weights.GetWeightInfos()) > 0 {
		if _, err := c.Operator(ctx, &master.Call{Type: master.Call_UPDATE_WEIGHTS.Enum(), UpdateWeights: weights}); err != nil {
			return fmt.Errorf("copy the weights, after the quotas: %w", err)
		}
	}
	if len(schedule.GetWindows()) == 0 {
		return nil
	}
	body, err := mesosjson.Marshal(schedule)
	if err == nil {
		err = c.Post(ctx, "/maintenance/add", body) // UPDATE_MAINTENANCE_SCHEDULE would replace the whole schedule
	}
	if err != nil {
		return fmt.Errorf("copy the maintenance schedule, after the quotas and weights: %w", err)
	}
	return nil
}
