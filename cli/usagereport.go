package cli

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// usageReport is the output of `mezzo usage -o json`.
type usageReport struct {
	Since    time.Time          `json:"since"`
	Until    time.Time          `json:"until"`
	Records  []usageRecord      `json:"records"`
	Prices   map[string]float64 `json:"prices,omitempty"`
	Currency string             `json:"currency,omitempty"`
	Budgets  []usageBudget      `json:"budgets,omitempty"`
}

// usageBudget is a team's monthly budget for one resource, in hours of use by its jobs. Until is the end of the current month.
type usageBudget struct {
	Team     string    `json:"team"`
	Resource string    `json:"resource"`
	Hours    float64   `json:"hours"`
	Left     float64   `json:"left"`
	Until    time.Time `json:"until"`
}

func (b usageBudget) String() string {
	unit := cmp.Or(map[string]string{"cpus": "CPU-hours", "gpus": "GPU-hours"}[b.Resource], "MB-hours of "+b.Resource)
	return fmt.Sprintf("team %s has %s of %s %s left until %s",
		b.Team, twoDecimals(b.Left), strconv.FormatFloat(b.Hours, 'f', -1, 64), unit, b.Until.Format(time.DateOnly))
}

type usageRecord struct {
	usageNames

	Start time.Time          `json:"start"`
	End   time.Time          `json:"end"`
	Hours map[string]float64 `json:"hours"`
	// Cost is nil if there are no prices.
	Cost *float64 `json:"cost,omitempty"`
}

// usageNames identifies the consumer in a usage record.
type usageNames struct {
	Role      string `json:"role,omitempty"`
	Principal string `json:"principal,omitempty"`
	Framework string `json:"framework,omitempty"`
	Team      string `json:"team,omitempty"`
	Job       string `json:"job,omitempty"`
	Person    string `json:"person,omitempty"`
}

func (n *usageNames) field(column string) *string {
	return map[string]*string{"role": &n.Role, "principal": &n.Principal, "framework": &n.Framework, "team": &n.Team, "job": &n.Job, "person": &n.Person}[column]
}

func (n *usageNames) cells(columns []string) (cells []string) {
	for _, column := range columns {
		cells = append(cells, *n.field(column))
	}
	return cells
}

// addUp merges the records that have the same time and the same values in columns. It then sorts them and computes their cost.
func (r *usageReport) addUp(columns []string) {
	slices.SortStableFunc(r.Records, func(a, b usageRecord) int {
		return cmp.Or(a.Start.Compare(b.Start), slices.Compare(a.cells(columns), b.cells(columns)))
	})
	sums := []usageRecord{}
	for _, record := range r.Records {
		var who usageNames
		for _, column := range columns {
			*who.field(column) = *record.field(column)
		}
		if n := len(sums); n == 0 || sums[n-1].usageNames != who || !sums[n-1].Start.Equal(record.Start) {
			sums = append(sums, usageRecord{usageNames: who, Start: record.Start, End: record.End, Hours: map[string]float64{}})
		}
		r.add(&sums[len(sums)-1], record.Hours)
	}
	r.Records = sums
}

func (r *usageReport) add(to *usageRecord, hours map[string]float64) {
	if len(r.Prices) > 0 && to.Cost == nil {
		to.Cost = new(0.0)
	}
	for name, amount := range hours {
		if to.Hours[name] += amount; to.Cost != nil {
			*to.Cost += amount * r.Prices[name]
		}
	}
}

// resources returns the resource columns. The standard resources always come first, followed by any others that appear in the records.
func (r *usageReport) resources() []string {
	usual, others := []string{"cpus", "gpus", "mem", "disk"}, map[string]bool{}
	for _, record := range r.Records {
		for name := range record.Hours {
			if !slices.Contains(usual, name) {
				others[name] = true
			}
		}
	}
	return append(usual, slices.Sorted(maps.Keys(others))...)
}

// rows returns the report as a table. If stepped is set, the first column is each record's start time.
func (r *usageReport) rows(columns []string, stepped bool) Rows {
	const minute = "2006-01-02 15:04"
	rows := Rows{Header: slices.Clone(columns), Empty: "No usage that you may see was recorded in this time.", Value: r, cut: []string{"framework"}}
	rows.Fact("Period", fmt.Sprintf("%s to %s UTC", r.Since.UTC().Format(minute), r.Until.UTC().Format(minute)))
	for _, b := range r.Budgets {
		rows.Fact("Budget", b.String())
	}
	resources, total := r.resources(), usageRecord{Hours: map[string]float64{}}
	if stepped {
		rows.Header = slices.Insert(rows.Header, 0, "start")
	}
	names := len(rows.Header)
	for _, name := range resources {
		rows.Header = append(rows.Header, cmp.Or(map[string]string{"cpus": "cpu", "gpus": "gpu", "mem": "mem gb", "disk": "disk gb"}[name], Escape(name))+"-hours")
	}
	if len(r.Prices) > 0 {
		rows.Header = append(rows.Header, strings.TrimSpace("cost "+Escape(r.Currency)))
	}
	for _, record := range r.Records {
		var line []string
		if stepped {
			line = append(line, record.Start.UTC().Format(minute))
		}
		for _, column := range columns {
			line = append(line, cmp.Or(*record.field(column), map[string]string{"job": "(all others)"}[column], "-"))
		}
		rows.Cells = append(rows.Cells, append(line, record.figures(resources)...))
		r.add(&total, record.Hours)
	}
	if len(r.Records) > 1 {
		rows.Cells = append(rows.Cells, slices.Concat([]string{"(total)"}, make([]string, names-1), total.figures(resources)))
	}
	return rows
}

func (r *usageRecord) figures(resources []string) (cells []string) {
	for _, name := range resources {
		hours := r.Hours[name]
		if name == "mem" || name == "disk" {
			hours /= 1024
		}
		cells = append(cells, twoDecimals(hours))
	}
	if r.Cost != nil {
		cells = append(cells, twoDecimals(*r.Cost))
	}
	return cells
}

func twoDecimals(x float64) string {
	switch {
	case x == 0:
		return "0"
	case x < 0.005:
		return "<0.01"
	}
	return strconv.FormatFloat(x, 'f', 2, 64)
}

func (r *usageReport) writeCSV(w io.Writer, columns []string) error {
	resources := r.resources()
	lines := [][]string{slices.Concat([]string{"start", "end"}, columns)}
	for _, name := range resources {
		lines[0] = append(lines[0], asText(name+"_hours"))
	}
	if len(r.Prices) > 0 {
		lines[0] = append(lines[0], "cost", "currency")
	}
	for _, record := range r.Records {
		line := []string{record.Start.UTC().Format(time.RFC3339), record.End.UTC().Format(time.RFC3339)}
		for _, name := range record.cells(columns) {
			line = append(line, asText(name))
		}
		for _, name := range resources {
			line = append(line, strconv.FormatFloat(record.Hours[name], 'f', 6, 64))
		}
		if record.Cost != nil {
			line = append(line, strconv.FormatFloat(*record.Cost, 'f', 6, 64), asText(r.Currency))
		}
		lines = append(lines, line)
	}
	return csv.NewWriter(w).WriteAll(lines)
}

// asText escapes a name that a tenant has chosen, so that a spreadsheet doesn't run it as a formula.
func asText(name string) string {
	if name = Escape(name); strings.IndexAny(strings.TrimSpace(name), "=+-@") == 0 {
		return "'" + name
	}
	return name
}
