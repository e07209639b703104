package config

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/agext/levenshtein"
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// hintAtConfig adds a hint to each error about an unknown name in a plugin block: plugin settings belong in the nested config block.
func hintAtConfig(block *hcl.Block, diags hcl.Diagnostics) hcl.Diagnostics {
	body := block.Body.(*hclsyntax.Body)
	hint := func(at hcl.Range, example string) {
		for _, d := range diags {
			if strings.HasPrefix(d.Summary, "Unsupported ") && *d.Subject == at {
				d.Detail += " The plugin's own settings go in its config block: config { " + example + " }."
			}
		}
	}
	for name, a := range body.Attributes {
		if !slices.Contains([]string{"config", "cgroup", "registry"}, name) {
			hint(a.NameRange, name+" = ...")
		}
	}
	for _, b := range body.Blocks {
		hint(b.TypeRange, b.Type+" { ... }")
	}
	return diags
}

// resourceWarnings returns a warning for each custom resource that was probably meant to be a known resource, such as cpus.
func resourceWarnings(resources string, at hcl.Range) (warnings []string) {
	names := resourceNames(resources)
	for _, name := range names {
		known := nearMiss(name, names)
		if known == "" {
			continue
		}
		w := fmt.Sprintf("%s:%d: resources has %q, which is a custom resource; did you mean %q?", at.Filename, at.Start.Line, name, known)
		if known != "gpus" && !slices.Contains(names, known) {
			w += fmt.Sprintf(" Without %q, the agent offers its default for the whole machine.", known)
		}
		if !slices.Contains(warnings, w) {
			warnings = append(warnings, w)
		}
	}
	return warnings
}

// resourceNames returns the names in a valid resources setting, in text or JSON form. It avoids resource.Parse, which drops zero amounts.
func resourceNames(resources string) (names []string) {
	var list []struct{ Name string }
	if json.Unmarshal([]byte(resources), &list) == nil {
		for _, r := range list {
			names = append(names, r.Name)
		}
		return names
	}
	for entry := range strings.SplitSeq(resources, ";") {
		if end := strings.IndexAny(entry, "(:"); end > 0 {
			names = append(names, strings.TrimSpace(entry[:end]))
		}
	}
	return names
}

var synonyms = map[string]string{"core": "cpus", "cores": "cpus", "vcpu": "cpus", "vcpus": "cpus", "memory": "mem", "ram": "mem", "mem_mb": "mem", "memory_mb": "mem"}

// nearMiss returns the known resource that the user probably meant, or "" if there's none. Names such as tpus and disk2 don't count.
func nearMiss(name string, all []string) string {
	lower := strings.ToLower(name)
	if known := synonyms[lower]; known != "" && !slices.Contains(all, known) {
		return known
	}
	sorted := func(s string) string { return string(slices.Sorted(slices.Values([]byte(s)))) }
	for _, known := range []string{"cpus", "mem", "disk", "ports", "gpus"} {
		if name != known && strings.HasPrefix(lower, known[:1]) && !strings.ContainsAny(name, "0123456789") &&
			(levenshtein.Distance(lower, known, nil) <= 1 || sorted(lower) == sorted(known)) {
			return known
		}
	}
	return ""
}
