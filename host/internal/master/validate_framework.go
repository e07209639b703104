package master

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// mesosErrorf returns an error for frameworks. The text is Mesos's own or in its style, because frameworks and
// operators know these messages. That's why many begin with a capital letter.
func mesosErrorf(format string, args ...any) error { return fmt.Errorf(format, args...) }

// checkSubscription validates a subscription and returns the parts that the allocator needs.
func (m *Master) checkSubscription(ev Subscribe) (allocatorParts, error) {
	id := ev.Info.GetId().GetValue()
	if id != "" {
		if err := validateID(id); err != nil {
			return allocatorParts{}, fmt.Errorf("'FrameworkInfo.id' is invalid: %w", err)
		}
	}
	if err := m.checkOwner(id, ev.Info.GetPrincipal()); err != nil {
		return allocatorParts{}, err
	}
	if err := m.checkAllowed(ev.Info); err != nil {
		return allocatorParts{}, err
	}
	if ev.Denied != "" {
		return allocatorParts{}, errors.New(ev.Denied)
	}
	parts, err := m.checkInfo(ev.Info, ev.Suppressed, ev.Constraints)
	if err != nil {
		return parts, err
	}
	return parts, m.checkRoom(ev)
}

// checkRoom returns an error if the framework's principal has too little memory left for it. A framework that returns after a failover can
// exceed the limit by a quarter: it may be larger than agents have reported, and its principal's other frameworks may have taken the room.
func (m *Master) checkRoom(ev Subscribe) error {
	id, more, limit := ev.Info.GetId().GetValue(), sizeOf(ev.Info, ev.Constraints.message), m.cfg.MaxPrincipalBytes
	switch f, o := m.frameworks.get(id), m.owners.get(id); {
	case f != nil && f.Recovered:
		more, limit = more-f.inherited, limit+limit/4
	case f != nil:
		more -= f.charged
	case o != nil && o.inherited: // it has no tasks, or their agents aren't back yet
		limit += limit / 4
	}
	return m.checkLimit(ev.Info.GetPrincipal(), more, limit)
}

// checkUpdate validates an UPDATE_FRAMEWORK call.
func (m *Master) checkUpdate(f *Framework, info *mesos.FrameworkInfo, suppressed []string, constraints Constraints) (allocatorParts, error) {
	parts, err := m.checkInfo(info, suppressed, constraints)
	if err != nil {
		return parts, err
	}
	switch {
	case info.GetId().GetValue() != f.ID:
		return parts, errors.New("'FrameworkInfo.id' cannot be changed")
	case info.GetUser() != f.User:
		return parts, mesosErrorf(
			"Updating 'FrameworkInfo.user' is unsupported; attempted to update from '%s' to '%s'",
			f.User, info.GetUser())
	case info.GetCheckpoint() != f.Checkpoint:
		return parts, mesosErrorf("Updating 'FrameworkInfo.checkpoint' is unsupported")
	}
	if principal := info.GetPrincipal(); principal != "" && principal != f.Principal {
		return parts, mesosErrorf(
			"Updating 'FrameworkInfo.principal' is unsupported; attempted to update from '%s' to '%s'",
			f.Principal, principal)
	}
	return parts, m.checkMemory(f.Principal, sizeOf(info, constraints.message)-f.charged)
}

// checkInfo validates a framework's description on its own.
func (m *Master) checkInfo(info *mesos.FrameworkInfo, suppressed []string, constraints Constraints) (allocatorParts, error) {
	var parts allocatorParts
	if err := checkRoles(info); err != nil {
		return parts, err
	}
	if err := checkFailoverTimeout(info); err != nil {
		return parts, err
	}
	if len(suppressed) > MaxRoles {
		return parts, fmt.Errorf("%d suppressed roles exceed the limit of %d", len(suppressed), MaxRoles)
	}
	roles := rolesOf(info)
	if unknown := without(suppressed, roles); len(unknown) > 0 {
		return parts, mesosErrorf("Suppressed roles %s are not contained in the set of roles", formatSet(unknown))
	}
	least, err := minAllocatableOf(info)
	if err != nil {
		return parts, err
	}
	return allocatorParts{least: least, constraints: constraints.byRole, leastSize: minimumsSize(info)}, constraints.invalid
}

// checkAllowed checks a framework against the master's configuration.
func (m *Master) checkAllowed(info *mesos.FrameworkInfo) error {
	if m.cfg.NoRootSubmissions && runas.Framework(info.GetUser()) == runas.Root {
		return mesosErrorf("User 'root' is not allowed to run frameworks without '--root_submissions' set")
	}
	return nil
}

// MaxRoles limits how many roles a framework may have.
const MaxRoles = 1000

func checkRoles(info *mesos.FrameworkInfo) error {
	multi := capabilitiesOf(info).MultiRole()
	role := info.GetRole() //nolint:staticcheck // the only field without MULTI_ROLE
	switch {
	case multi && info.Role != nil: //nolint:staticcheck // as above
		return errors.New("'FrameworkInfo.role' must not be set when the framework is MULTI_ROLE capable")
	case !multi && len(info.GetRoles()) > 0:
		return errors.New("'FrameworkInfo.roles' must not be set when the framework is not MULTI_ROLE capable")
	case !multi:
		if err := resource.ValidateRole(role); err != nil {
			return fmt.Errorf("'FrameworkInfo.role' is not a valid role: %w", err)
		}
		return nil
	}
	if n := len(info.GetRoles()); n > MaxRoles {
		return fmt.Errorf("'FrameworkInfo.roles' has %d roles, which exceeds the limit of %d", n, MaxRoles)
	}
	if dup := duplicates(info.GetRoles()); len(dup) > 0 {
		return fmt.Errorf("'FrameworkInfo.roles' contains duplicate items: %s", formatSet(dup))
	}
	for _, role := range info.GetRoles() {
		if err := resource.ValidateRole(role); err != nil {
			return fmt.Errorf("'FrameworkInfo.roles' contains invalid role: %w", err)
		}
	}
	return nil
}

// maxFailover is the longest duration that Mesos supports, in seconds. It stores nanoseconds in 64 bits.
const maxFailover = float64(math.MaxInt64) / float64(time.Second)

func checkFailoverTimeout(info *mesos.FrameworkInfo) error {
	if s := info.GetFailoverTimeout(); math.IsNaN(s) || math.Abs(s) >= maxFailover {
		return mesosErrorf("Invalid 'FrameworkInfo.failover_timeout': %v seconds", s)
	}
	return nil
}

// failoverTimeout returns how long a framework may stay disconnected. Negative timeouts count as 0.
func failoverTimeout(info *mesos.FrameworkInfo) time.Duration {
	return time.Duration(max(0, info.GetFailoverTimeout()) * float64(time.Second))
}

// without returns the items of in that aren't in known, sorted and without duplicates. known must be sorted.
func without(in, known []string) []string {
	out := slices.DeleteFunc(slices.Clone(in), func(s string) bool {
		_, found := slices.BinarySearch(known, s)
		return found
	})
	return sortedCopy(out)
}

func duplicates(in []string) []string {
	sorted := slices.Clone(in)
	slices.Sort(sorted)
	var dup []string
	for i := 1; i < len(sorted); i++ {
		if sorted[i] == sorted[i-1] {
			dup = append(dup, sorted[i])
		}
	}
	return slices.Compact(dup)
}

// formatSet formats a set like Mesos: { a, b }.
func formatSet(items []string) string { return "{ " + strings.Join(items, ", ") + " }" }

// maxIDLength limits the ids of frameworks, agents, executors and tasks.
const maxIDLength = 255

// validateID returns an error if an id isn't safe to use in agents' file paths.
func validateID(id string) error {
	switch {
	case id == "":
		return mesosErrorf("ID must not be empty")
	case len(id) > maxIDLength:
		return mesosErrorf("ID must not be greater than %d characters", maxIDLength)
	case id == "." || id == "..":
		return fmt.Errorf("'%s' is disallowed", id)
	}
	if strings.ContainsFunc(id, func(r rune) bool { return unicode.IsControl(r) || r == '/' || r == '\\' }) {
		return fmt.Errorf("'%s' contains invalid characters", id)
	}
	return nil
}
