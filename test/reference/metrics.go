package main

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	jobmetrics "github.com/mezzo-cluster/mezzo/frameworks/jobs/metrics"
)

// metrics generates the tables of metrics from a cluster that it starts.
func metrics() parts {
	snapshots, prometheus := scrape()
	names := map[string]any{}
	for _, text := range snapshots {
		check(json.Unmarshal([]byte(text), &names))
	}
	p := explain(read(meaningsFile), slices.Sorted(maps.Keys(names)))
	p["prometheus"] = prometheusTable(prometheus)
	p["scheduler"] = schedulerTable()
	return p
}

// schedulerTable lists the job scheduler's metrics from their definitions. A scrape would miss those that only some kinds of jobs produce.
func schedulerTable() string {
	var rows [][]string
	for _, g := range jobmetrics.Gauges() {
		var labels []string
		for _, l := range g.Labels {
			labels = append(labels, code(l))
		}
		rows = append(rows, []string{code(g.Name), strings.Join(labels, ", "), prose(g.Help)})
	}
	return table([]string{"Metric", "Labels", "Meaning"}, rows)
}

// explain returns a table for each section of meaningsFile. It fails if that file lacks a metric, or describes one that doesn't exist.
func explain(meanings string, names []string) parts {
	var section string
	rows, unexplained := map[string][][]string{}, slices.Clone(names)
	for line := range strings.Lines(meanings) {
		pattern, meaning, _ := strings.Cut(strings.TrimSpace(line), " ")
		if pattern == "" || pattern == "#" {
			continue
		}
		if strings.HasPrefix(pattern, "[") {
			section = strings.Trim(pattern, "[]")
			continue
		}
		pattern, later := strings.CutPrefix(pattern, "?")
		for _, one := range expand(pattern) {
			matches := matcher(one).MatchString
			require(later || slices.ContainsFunc(names, matches), "%s has %s, but no daemon does", meaningsFile, one)
			unexplained = slices.DeleteFunc(unexplained, matches)
		}
		rows[section] = append(rows[section], []string{code(pattern), prose(meaning)})
	}
	require(len(unexplained) == 0, "describe these metrics in %s: %q", meaningsFile, unexplained)
	p := parts{}
	for section, r := range rows {
		p[section] = table([]string{"Metric", "Meaning"}, r)
	}
	return p
}

// expand performs shell-style brace expansion on a pattern.
func expand(pattern string) (all []string) {
	before, rest, found := strings.Cut(pattern, "{")
	if !found {
		return []string{pattern}
	}
	choices, after, _ := strings.Cut(rest, "}")
	for choice := range strings.SplitSeq(choices, ",") {
		all = append(all, expand(before+choice+after)...)
	}
	return all
}

var placeholder = regexp.MustCompile(`[A-Z]+`)

// matcher returns a regexp for a metric name. An uppercase word in the name is a placeholder for any text without a
// slash. For a timer, the regexp also matches its statistics, such as NAME/count.
func matcher(name string) *regexp.Regexp {
	pattern := placeholder.ReplaceAllString(regexp.QuoteMeta(name), `[^/]+`)
	if strings.HasSuffix(name, "_ms") {
		pattern += `(/(count|min|max|p\d+))?`
	}
	return regexp.MustCompile("^" + pattern + "$")
}

var (
	family = regexp.MustCompile(`(?m)^# HELP (mezzo_\w+) (.*)\n# TYPE \w+ (\w+)\n(.*)`)
	label  = regexp.MustCompile(`(\w+)="`)
)

// prometheusTable lists the metrics that appear only at /metrics. It skips copies of Mesos's metrics, whose help ends in "of Mesos."
func prometheusTable(text string) string {
	var rows [][]string
	for _, m := range family.FindAllStringSubmatch(text, -1) {
		var labels []string
		for _, l := range label.FindAllStringSubmatch(m[4], -1) {
			if l[1] != "le" {
				labels = append(labels, code(l[1]))
			}
		}
		if !strings.HasSuffix(m[2], " of Mesos.") {
			rows = append(rows, []string{code(m[1]), m[3], strings.Join(labels, ", "), prose(m[2])})
		}
	}
	slices.SortFunc(rows, slices.Compare)
	return table([]string{"Metric", "Type", "Labels", "Meaning"}, slices.CompactFunc(rows, slices.Equal))
}
