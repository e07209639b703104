package opa

import (
	"slices"
	"strconv"
	"strings"

	"github.com/agext/levenshtein"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

func actionNames() []string {
	var out []string
	for _, a := range authorizer.Actions() {
		out = append(out, string(a.Action))
	}
	return out
}

func suggest(names ...string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = strconv.Quote(name)
	}
	return "; did you mean " + strings.Join(quoted, " or ") + "?"
}

// meant returns `; did you mean "x"?`, where x is the known name closest to the wrong one. It returns "" if no name is close.
func meant(wrong string, known []string) string {
	best, distance := "", 4
	wrong = strings.ToLower(wrong)
	for _, k := range known {
		d := levenshtein.Distance(wrong, strings.ToLower(k), nil)
		if strings.HasSuffix(strings.ToLower(k), "_"+wrong) { // a missing prefix counts as close, as in NET_RAW for CAP_NET_RAW
			d = min(d, 3)
		}
		if d < distance && d < len(k) {
			best, distance = k, d
		}
	}
	if best == "" {
		return ""
	}
	return suggest(best)
}

// nearMiss returns the known name that the given name is probably a typo for, or "". It's stricter than the meant
// function, because it's used where unknown names are valid too. For example, tpus isn't a typo for cpus.
func nearMiss(name string, known []string) string {
	if name == "" || slices.Contains(known, name) {
		return ""
	}
	name = strings.ToLower(name)
	letters := func(s string) []byte { return slices.Sorted(slices.Values([]byte(s))) }
	for _, k := range known {
		d := levenshtein.Distance(name, k, nil)
		if name[0] == k[0] && (d <= 1 || d == 2 && (len(k) > 6 || slices.Equal(letters(name), letters(k)))) || name == "memory" && k == "mem" {
			return k
		}
	}
	return ""
}
