package job

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/ledger"
)

// UsageReport lists the resources that jobs used during a period.
type UsageReport struct {
	// Since and Until are the period that the records cover. It can be longer than the requested period, because records aren't split.
	Since   time.Time     `json:"since"`
	Until   time.Time     `json:"until"`
	Records []UsageRecord `json:"records"`
	// Budgets holds the budgets of the caller's teams. They're always for the current month, regardless of the report's period.
	Budgets []Budget `json:"budgets,omitempty"`
}

// Budget is how many hours of a resource a team's jobs may use in the current month.
type Budget struct {
	Team     string  `json:"team"`
	Resource string  `json:"resource"`
	Hours    float64 `json:"hours"`
	// Left is the hours that the jobs haven't used yet. It's never negative.
	Left float64 `json:"left"`
	// Until is the start of the next month, in UTC.
	Until time.Time `json:"until"`
}

// UsageRecord is one person's resource usage in one job, from Start to End. Usage means the resources that the instances held.
type UsageRecord struct {
	Start time.Time `json:"start"`
	End   time.Time `json:"end"`
	Team  string    `json:"team"`
	// Job is the job's name. Runs of a parameterized job count under that job. If a period has too many jobs, the rest count under "".
	Job string `json:"job"`
	// Person is the principal that submitted the job version that the instances ran. It's empty for an anonymous client.
	Person string `json:"person"`
	// Hours has resource-hours by resource name. Memory and disk are in MB-hours.
	Hours map[string]float64 `json:"hours"`
}

// Consumer is the key under which a team's ledger records usage. Its fields mean the same as in UsageRecord.
type Consumer struct {
	Job    string `json:"job,omitempty"`
	Person string `json:"person,omitempty"`
}

// Compare implements ledger.Key.
func (c Consumer) Compare(other Consumer) int {
	return cmp.Or(strings.Compare(c.Job, other.Job), strings.Compare(c.Person, other.Person))
}

// Overflow implements ledger.Key.
func (c Consumer) Overflow() Consumer { return Consumer{Person: c.Person} }

// usageMeter accumulates the resource usage of a team's instances. State.Apply updates the meter, so an instance's usage
// is stored in the same write that ends the instance. That way, a failover can't lose the usage or count it twice.
type usageMeter struct {
	// until is the time up to which the ledger has all usage. It's zero before metering starts. The ledger also has the
	// full usage of any instance that has ended since then.
	until  time.Time
	ledger ledger.Ledger[Consumer]
}

// Metered returns the time up to which all usage has been added to the stored ledger. It's zero while usage isn't counted.
func (s *State) Metered() time.Time { return s.meter.until }

// Ledger returns the usage of the team's jobs up to now, including running instances and purged jobs.
func (s *State) Ledger(now time.Time) ledger.Ledger[Consumer] {
	if s.meter.until.IsZero() {
		return nil
	}
	var uses []ledger.Use[Consumer]
	for _, i := range slices.Concat(values(s.instances)...) {
		uses = append(uses, s.useOf(i, now))
	}
	return s.meter.ledger.Add(now, uses...)
}

// Budgets returns what is left of a team's monthly budgets. The hours argument maps each resource to its budget.
func (s *State) Budgets(team string, hours map[string]float64, now time.Time) (budgets []Budget) {
	if len(hours) == 0 {
		return nil
	}
	month := ledger.MonthOf(now)
	for _, name := range slices.Sorted(maps.Keys(hours)) {
		budgets = append(budgets, Budget{team, name, hours[name], hours[name], month.AddDate(0, 1, 0)})
	}
	for _, period := range s.Ledger(now) {
		if period.Start.Before(month) {
			continue
		}
		for _, row := range period.Rows {
			for n, b := range budgets {
				budgets[n].Left = max(0, b.Left-row.Hours[b.Resource])
			}
		}
	}
	return budgets
}

func (s *State) meterAfter(c Change) usageMeter {
	switch {
	case len(c.Ledger) > 0:
		return usageMeter{c.Metered, c.Ledger}
	case c.Owner != nil && s.Owner != "" && *c.Owner != s.Owner: // another team has taken the name, and must not see the earlier team's usage
		return usageMeter{}
	case c.Metered.After(s.meter.until):
		return usageMeter{c.Metered, s.Ledger(c.Metered)}
	case c.Time.IsZero() || s.meter.until.IsZero():
		return s.meter
	}
	var ended []ledger.Use[Consumer]
	for _, i := range c.Instances {
		switch old := s.instance(i.Job, i.ID); {
		case old == nil:
		case holds(old) && !holds(i):
			ended = append(ended, s.useOf(old, cmp.Or(c.EndedAt[i.ID], c.Time)))
		case !holds(old) && holds(i) && c.Time.After(s.meter.until): // the instance is back; skip the time when it held nothing
			return usageMeter{c.Time, s.Ledger(c.Time)}
		}
	}
	if len(ended) == 0 {
		return s.meter
	}
	return usageMeter{s.meter.until, s.meter.ledger.Add(c.Time, ended...)}
}

// instance looks up an instance by ID. It returns nil if the instance is unknown or has ended.
func (s *State) instance(job, id string) *Instance {
	list, _ := s.instances.Get([]byte(job))
	if at, found := slices.BinarySearchFunc(list, id, func(i *Instance, id string) int { return strings.Compare(i.ID, id) }); found {
		return list[at]
	}
	return nil
}

// holds reports whether an instance is holding resources. Instances on an unreachable agent don't count.
func holds(i *Instance) bool { return i.Phase.Active() && i.Phase != Unreachable && !OutOfTouch(i) }

// useOf returns an instance's usage up to the given time, minus what the ledger already has. The result can be empty.
func (s *State) useOf(i *Instance, until time.Time) (u ledger.Use[Consumer]) {
	j := s.Job(i.Job)
	if !holds(i) || j == nil || j.VersionOf(i) == nil {
		return u
	}
	spec := &j.VersionOf(i).Spec
	r := spec.Task.Request()
	u.Key = Consumer{cmp.Or(spec.DispatchOf, j.Name), j.personOf(i)}
	u.From, u.To = slices.MaxFunc([]time.Time{i.Launched, s.meter.until}, time.Time.Compare), until
	u.Amounts = map[string]float64{"cpus": r.CPUs, "mem": r.Mem, "disk": r.Disk, "gpus": r.GPUAmount()}
	maps.Copy(u.Amounts, r.Custom)
	return u
}

// personOf returns the author of the version that an instance was launched with. An automatic rollback has no author, so the
// previous author counts instead. If the instance's version is no longer stored, the oldest stored version's author counts.
func (j *Job) personOf(i *Instance) (person string) {
	for _, v := range j.Versions {
		if v.Number <= i.Version || person == "" {
			person = cmp.Or(v.Author, person)
		}
	}
	return person
}
