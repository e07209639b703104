package job

import (
	"runtime"
	"strings"
	"testing"
)

//nolint:paralleltest // it measures allocations
func TestLargePatternIsNotCompiled(t *testing.T) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, _, err := Constraint{Like: "(?:" + strings.Repeat("()*", 167) + "){1000}"}.Pattern()
	runtime.ReadMemStats(&after)
	if taken := (after.TotalAlloc - before.TotalAlloc) >> 20; err == nil || taken > 5 {
		t.Errorf("it took %d MB, and the error is %v", taken, err)
	}
}

// The core compiles a job's expressions whenever it looks for room. Each of these ranges takes the parser milliseconds.
func TestSlowPatternsAreRefused(t *testing.T) {
	t.Parallel()
	for pattern, valid := range map[string]bool{
		`(?i)rack-[a-f]\d+`:                    true,
		`(?i)zürich`:                           true,
		`[\pL\pN]+`:                            true,
		`(?i)[B-\x{1e942}]`:                    false,
		`(?si:[B-𞥂])`:                          false,
		"[" + strings.Repeat(`\pL`, 100) + "]": false,
	} {
		rules := []Constraint{{Attribute: "rack", Like: pattern}}
		for _, s := range []Spec{{Constraints: rules}, {Affinities: rules}} {
			s.Name, s.Task.Command = "a", "x"
			if err := s.Normalize(); (err == nil) != valid || !valid && !strings.Contains(err.Error(), "too complex") {
				t.Errorf("%.40s: %v", pattern, err)
			}
		}
	}
}

func TestPatternsThatAreSlowToMatchTogetherAreRefused(t *testing.T) {
	t.Parallel()
	slow := Constraint{Attribute: "hostname", Like: "(?:.*){400}"}
	s := Spec{Name: "a", Task: Task{Command: "x"}, Constraints: []Constraint{slow, slow}, Affinities: []Constraint{slow}}
	if err := s.Normalize(); err == nil || !strings.Contains(err.Error(), "too slow") {
		t.Errorf("got %v", err)
	}
}
