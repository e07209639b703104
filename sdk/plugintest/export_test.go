package plugintest

import (
	"context"
	"slices"
)

// Checks returns the names of a kind's checks: those for plugins of any kind, and the kind's own.
func Checks(kind string) (common, own []string) {
	s, _ := suiteOf(kind)
	for _, c := range slices.Concat(startChecks(), documentChecks(), endChecks(s)) {
		common = append(common, c.name)
	}
	for _, c := range s.checks {
		own = append(own, c.name)
	}
	return common, own
}

// VerifyOne runs a single check.
func VerifyOne(ctx context.Context, o Options, name string) Result {
	checks, err := checksOf(o.Kind)
	i := slices.IndexFunc(checks, func(c check) bool { return c.name == name })
	if err != nil || i < 0 {
		return Result{Check: name, Skipped: "there is no such check"}
	}
	return runCheck(ctx, o, checks[i])
}
