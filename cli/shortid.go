package cli

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mezzo-cluster/mezzo/host/client"
)

// shortIDs returns a short form of each ID that is unique among them, and which commands accept. It is the beginning of
// the ID. For IDs made by a master it is the end, because many of them begin alike.
//
// Other IDs are quoted if necessary. Otherwise, a tenant could pad its ID with spaces so that it looks like the name of another tenant's
// task or framework, and an administrator would end the wrong one.
func shortIDs(ids []string) map[string]string {
	short := make(map[string]string, len(ids))
	var own, made []string
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		if client.IsClusterID(id) {
			made = append(made, reversed(id))
		} else {
			own = append(own, id)
		}
	}
	eachUnique(own, func(id string, n int) {
		n = max(n, client.ShortestID)
		for n < len(id) && (!utf8.RuneStart(id[n]) || !client.BeginsWith(id, id[:n])) {
			n++
		}
		if id != "" {
			short[id] = client.ShellWord(id[:min(n, len(id))])
		}
	})
	eachUnique(made, func(id string, n int) {
		n = max(n, strings.IndexByte(id, '-'))
		short[reversed(id)] = reversed(id[:min(n, len(id))])
	})
	return short
}

// eachUnique calls yield with each text and the length of its shortest unique prefix.
func eachUnique(all []string, yield func(string, int)) {
	slices.Sort(all)
	all = slices.Compact(all)
	before := 0
	for i, s := range all {
		after := 0
		if i+1 < len(all) {
			for after < min(len(s), len(all[i+1])) && s[after] == all[i+1][after] {
				after++
			}
		}
		yield(s, max(before, after)+1)
		before = after
	}
}

// reversed reverses an ASCII string.
func reversed(s string) string {
	b := []byte(s)
	slices.Reverse(b)
	return string(b)
}
