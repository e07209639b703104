package job

import (
	"crypto/rand"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/encoding/lazyregexp"
)

const dispatchMark = "/dispatch-"

// idAsHostname is a placeholder for a parameterized job's hostname. In each run of the job, it's replaced with the run's dispatch ID.
const idAsHostname = "{id}"

// maxDispatchID limits the length of a dispatch's ID. maxParameterized limits the job's name, so that there's room to append the ID.
const (
	maxDispatchID    = 40
	maxParameterized = 128 - len(dispatchMark) - maxDispatchID
)

var (
	parameterName = lazyregexp.New(`^[A-Za-z_][A-Za-z0-9_]{0,63}$`)
	dispatchID    = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]*[a-z0-9])?$`)
)

// Dispatch asks for a run of a parameterized job.
type Dispatch struct {
	// ID is the suffix of the new job's name, and is random by default. Repeating a request with the same ID changes nothing.
	ID string `json:"id,omitempty"`
	// Parameters maps parameter names to values.
	Parameters map[string]string `json:"parameters,omitempty"`
}

// Dispatched is the result of a Dispatch.
type Dispatched struct {
	Job     string `json:"job"`
	Version int    `json:"version"`
}

// IsParameterized reports whether the job has parameters and runs only when it's dispatched. It's false for the dispatched jobs.
func (s *Spec) IsParameterized() bool { return len(s.Parameters) > 0 && s.DispatchOf == "" }

// CheckParameterized returns a user-facing error if the job can't be dispatched.
func (s *Spec) CheckParameterized() error {
	if !s.IsParameterized() {
		return fmt.Errorf("%w %q: it has no parameter blocks, or is a dispatch", ErrInvalid, s.Name)
	}
	return nil
}

func (s *Spec) normalizeParameters(p *problems) {
	p.require(s.Task.Hostname != idAsHostname || s.IsParameterized(), "the hostname %s needs a job with parameters", idAsHostname)
	if len(s.Parameters) == 0 && s.DispatchOf == "" {
		return
	}
	p.require(s.Type == Batch && s.Cron == nil, `parameters need type = "batch", and no cron`)
	p.between("the number of parameters", len(s.Parameters), 1, maxBlocks)
	p.require(!s.IsParameterized() || len(s.Name) <= maxParameterized, "the name of a job with parameters has up to %d characters", maxParameterized)
	p.require(s.IsParameterized() || strings.HasPrefix(s.Name, s.DispatchOf+dispatchMark), "only the scheduler sets dispatch_of")
	seen := map[string]bool{}
	for _, param := range s.Parameters {
		name := param.Name
		namesToken := slices.ContainsFunc(s.Task.Identities, func(id Identity) bool { return id.Env == name })
		p.require(parameterName().MatchString(name) && !strings.HasPrefix(name, "MEZZO_") && !strings.HasPrefix(name, "MESOS_"),
			"parameter %.40q: a name has letters, digits and underscores, and doesn't begin with a digit, MEZZO_ or MESOS_", name)
		p.require(!seen[name] && !s.Task.setsVariable(name) && !namesToken, "parameter %.40q has the name of another parameter or variable", name)
		p.require(param.Default == nil || !strings.Contains(*param.Default, "\x00"), "the value of parameter %.40q has a zero byte", name)
		seen[name] = true
	}
}

// Dispatch returns the normalized spec of a new job that runs s with d's parameters.
func (s *Spec) Dispatch(d Dispatch) (Spec, error) {
	if err := s.CheckParameterized(); err != nil {
		return Spec{}, fmt.Errorf("%w; to run a batch job again, use `mezzo job restart`", err)
	}
	if len(d.ID) > maxDispatchID || !dispatchID.MatchString(d.ID) {
		return Spec{}, fmt.Errorf("%w %q: the ID of a dispatch has up to %d lowercase letters, digits and dashes", ErrInvalid, s.Name, maxDispatchID)
	}
	var p problems
	for _, name := range slices.Sorted(maps.Keys(d.Parameters)) {
		p.require(slices.ContainsFunc(s.Parameters, func(o Parameter) bool { return o.Name == name }), "it has no parameter %.70q", name)
	}
	child := *s
	child.Name, child.DispatchOf, child.Parameters = DispatchName(s.Name, d.ID), s.Name, slices.Clone(s.Parameters)
	if s.Task.Hostname == idAsHostname {
		child.Task.Hostname = d.ID
	}
	for n, param := range s.Parameters {
		value, given := d.Parameters[param.Name]
		if p.require(given || param.Default != nil, "the parameter %s is missing", param.Name); given {
			child.Parameters[n].Default = &value
		}
	}
	if len(p) > 0 {
		return Spec{}, fmt.Errorf("%w %q: %s; it takes %s", ErrInvalid, s.Name, strings.Join(p, "; "), Usage(s.Parameters))
	}
	err := child.Normalize()
	return child, err
}

// Usage formats a parameterized job's parameters, as in `INPUT=... [MODE="fast"]`.
func Usage(parameters []Parameter) string {
	var parts []string
	for _, p := range parameters {
		if p.Default == nil {
			parts = append(parts, p.Name+"=...")
		} else {
			parts = append(parts, fmt.Sprintf("[%s=%.40q]", p.Name, *p.Default))
		}
	}
	return strings.Join(parts, " ")
}

// NewDispatchID returns a random Dispatch.ID.
func NewDispatchID() string { return strings.ToLower(rand.Text()[:10]) }
