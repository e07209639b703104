package client

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

type named struct{ id, name string }

func TestMeant(t *testing.T) {
	t.Parallel()
	const master = "4ac93ecb-78dc-4c99-ab9d-79a48d28cd5a"
	all := []named{
		{"web.1", "web"}, {"web.2", "web"}, {"db.1", "db"}, {"dbx", "backup"}, {master + "-0000", "marathon"},
		{master + "-0001", "chronos"}, {master + "-S0", "node1"}, {"backup", "tool"},
		{"database.3f2a", "database"}, {"decoy", "database.3f2"}, {master + "-0002", "spark"}, {"0002", "decoy"},
		{master + "-S1", "node2"}, {master + "-S10", "node3"}, {"same-owner.10", "one"}, {"same-owner.100", "other"},
	}
	names := func(x named) (id, name, owner string) {
		if strings.HasPrefix(x.id, "same-owner") {
			return x.id, x.name, "same"
		}
		return x.id, x.name, x.id
	}
	for ref, want := range map[string]string{
		"web.1": "web.1", "web": "web.1 web.2", "db": "db.1", "db.": "db.1", "dbx": "dbx", "d": "db.1 dbx database.3f2a decoy", "marathon": master + "-0000",
		"0001": master + "-0001", "S0": master + "-S0", master + "-0": master + "-0000 " + master + "-0001 " + master + "-0002",
		// An exact match wins over a shortened ID only if both have the same owner.
		"database.3f2": "decoy database.3f2a", "0002": "0002 " + master + "-0002", "same-owner.10": "same-owner.10", master + "-S1": master + "-S1",
		// An id and another's name: neither may hide the other.
		"backup": "dbx backup",
		// The end of an id that nobody's master made means nothing, and nor does an empty text.
		"1": "", ".1": "", "": "", "nothing": "",
	} {
		var got []string
		for _, x := range meant(ref, false, all, names) {
			got = append(got, x.id)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q means %q, want %q", ref, got, want)
		}
	}
	for ref, want := range map[string][]named{"backup": {{"backup", "tool"}}, "0002": {{"0002", "decoy"}}, "web": nil} {
		if got := meant(ref, true, all, names); !slices.Equal(got, want) {
			t.Errorf("the ID %q means %v, want %v", ref, got, want)
		}
	}
}

func TestOnly(t *testing.T) {
	t.Parallel()
	describe := func(x named) []string { return []string{x.id, x.name} }
	if _, err := only("task", "x", "mezzo ps", nil, describe); !errors.Is(err, ErrNotFound) || !strings.Contains(err.Error(), `task "x": not found (see `) {
		t.Error(err)
	}
	all := slices.Repeat([]named{{"a", "one"}, {"b; rm -rf /", "it's"}, {"\x1b[2J", ""}}, 5)
	_, err := only("task", "x", "mezzo ps", all, describe)
	want := "\"x\" matches 15 tasks; pass an ID:\n  a one\n  'b; rm -rf /' 'it'\\''s'\n  \"\\x1b[2J\" ''\n"
	if err == nil || !strings.HasPrefix(err.Error(), want) || !strings.HasSuffix(err.Error(), "and 5 more (see `mezzo ps`)") {
		t.Errorf("%v", err)
	}
}

// Administrators paste IDs with their quotes, and shells run commands even within double quotes.
func TestShellWordRunsNothing(t *testing.T) {
	t.Parallel()
	for id, want := range map[string]string{
		"$(id)":       `'$(id)'`,
		"$(id)\u200b": `"\x24(id)\u200b"`,
		"`id`\xff":    `"\x60id\x60\xff"`,
		"!!\u200b":    `"\x21\x21\u200b"`,
	} {
		if got := ShellWord(id); got != want {
			t.Errorf("%q: got %s, want %s", id, got, want)
		}
	}
}

func TestAForgottenIDMeansNoLaterOne(t *testing.T) {
	t.Parallel()
	const master = "4ac93ecb-78dc-4c99-ab9d-79a48d28cd5a"
	all := []string{"web.k3j2h4g5-12", "db.k3j2h4g5-34.proxy", master + "-S10"}
	for ref, want := range map[string][]string{
		"web.k3j2h4g5-1": nil, "db.k3j2h4g5-3": nil, master + "-S1": nil,
		"web.k3j2": all[:1], "web.k3j2h4g5-": all[:1], "db.k3j2h4g5-34": all[1:2], "4ac93ecb-7": all[2:],
	} {
		got := meant(ref, false, all, func(id string) (string, string, string) { return id, "", "team" })
		if !slices.Equal(got, want) {
			t.Errorf("%q means %q, want %q", ref, got, want)
		}
	}
}
