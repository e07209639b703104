package teamfile

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2/hclwrite"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// Format writes a cluster's teams as a teams.hcl file, without IDs and default values. Applying the file changes nothing.
func Format(c Cluster) []byte {
	var b bytes.Buffer
	for key, items := range listsOf(&c.Teams) {
		if len(*items) > 0 {
			fmt.Fprintf(&b, "%s = %s\n", key, list(*items))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Teams.Teams)) {
		t := c.Teams.Teams[name]
		fmt.Fprintf(&b, "\nteam %s {\n", hclfile.Quote(name))
		writeKeys(&b, name, t)
		writeLimits(&b, name, t)
		c.writeNetworks(&b, name, t)
		if q := c.Quotas[t.Role]; !q.IsZero() {
			b.WriteString("\nquota {\n")
			writeAttribute(&b, "guarantee", q.Guarantee.String())
			writeAttribute(&b, "limit", q.Limit.String())
			b.WriteString("}\n")
		}
		b.WriteString("}\n")
	}
	return hclwrite.Format(bytes.TrimLeft(b.Bytes(), "\n"))
}

// writeKeys writes each team setting that differs from its default. It skips the limits and the network settings.
func writeKeys(b *bytes.Buffer, name string, t team.Team) {
	t.ID, t.Limits, t.Networks, t.DefaultNetwork, t.LowPorts = "", nil, nil, "", nil
	values, omitted := literals(t), map[string]bool{}
	for key := range keys(&t) {
		// Some defaults depend on other keys, so try omitting this key, and check that all values stay the same.
		omitted[key] = true
		omitted[key] = maps.Equal(values, literals(withDefaults(name, without(t, omitted), func(k string) bool { return !omitted[k] })))
	}
	for key, value := range keys(&t) {
		if _, isList := value.Interface().([]string); isList && values[key] == "" {
			values[key] = "[]"
		}
		if !omitted[key] {
			writeAttribute(b, key, values[key])
		}
	}
}

func without(t team.Team, omitted map[string]bool) team.Team {
	for key, value := range keys(&t) {
		if omitted[key] {
			value.SetZero()
		}
	}
	return t
}

func writeAttribute(b *bytes.Buffer, key, value string) {
	if value != "" {
		fmt.Fprintf(b, "%s = %s\n", key, value)
	}
}
