package master

import (
	"runtime"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// These expressions have tiny programs, but take long to parse.
func TestSlowExpressions(t *testing.T) {
	t.Parallel()
	for text, valid := range map[string]bool{
		`(?i)rack-[a-c]`: true, `(?i)zürich`: true, `[ä-ü]\p{Greek}`: true,
		"(?i)[B-\U0001e942]": false, `(?si:[B-\x{1e942}])`: false,
		"(?i)[" + strings.Repeat(`A-\777`, 160) + "]": false, "[" + strings.Repeat(`\pL\PL`, 160) + "]": false,
		strings.Repeat("(?:", 100) + `[\p{Ll}\p{Cn}]` + strings.Repeat(`|\w|\s)`, 100) + "|(?s:.)": false,
	} {
		var k constraintCompiler
		var err error
		for i := 0; i < 3 && err == nil; i++ {
			err = k.checkRegex(text)
		}
		if (err == nil) != valid {
			t.Errorf("%.40s: %v", text, err)
		}
	}
}

// A principal is charged at least twice the memory that an accepted expression takes.
func TestLargeExpressions(t *testing.T) { //nolint:paralleltest // it measures the heap
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	var optional strings.Builder
	for i := range rune(49) {
		optional.WriteString(string(0x100+2*i) + "?")
	}
	for _, text := range []string{
		"(?:" + strings.Repeat(`[^\s\S]`, 142) + "){50}", optional.String(), `(){20}\p{Greek}`, `a{0,50}`,
		// These classes end up with few ranges, but keep the memory for all that were parsed.
		`x[\pC\PC\pC\PC]`, `(?i)x[\pL\PL]`, "x[" + strings.Repeat(`\W`, 500) + "]", "(?i)x[" + strings.Repeat(`\0-\777`, 40) + "]",
	} {
		if new(constraintCompiler).checkRegex(text) != nil {
			continue
		}
		all, before := make([]allocator.Constraint, 200), heap()
		for i := range all {
			all[i], _ = allocator.NewConstraint(allocator.SelectHostname, "", allocator.TextMatches, text)
			all[i].Match(&allocator.Agent{}) // compiles it
		}
		if each, charged := (heap()-before)/len(all), chargeFor(text); each > charged/2 {
			t.Errorf("%.40s takes %d bytes, but counts as %d", text, each, charged)
		}
		runtime.KeepAlive(all)
	}
}

// chargeFor returns how much a constraint with the expression adds to a framework's size.
func chargeFor(text string) int {
	one := &scheduler.AttributeConstraint{Predicate: &scheduler.AttributeConstraint_Predicate{
		Predicate: &scheduler.AttributeConstraint_Predicate_TextMatches_{TextMatches: &scheduler.AttributeConstraint_Predicate_TextMatches{Regex: &text}},
	}}
	return sizeOf(nil, &scheduler.OfferConstraints{RoleConstraints: map[string]*scheduler.OfferConstraints_RoleConstraints{"*": {
		Groups: []*scheduler.OfferConstraints_RoleConstraints_Group{{AttributeConstraints: []*scheduler.AttributeConstraint{one}}},
	}}}) - sizeOf(nil, nil)
}

// The master's loop parses each expression, however short.
func TestManyShortExpressions(t *testing.T) {
	t.Parallel()
	var k constraintCompiler
	accepted := 0
	for k.checkRegex("a") == nil {
		accepted++
	}
	if accepted != 2000 {
		t.Errorf("a framework can have %d expressions, want 2000", accepted)
	}
}
