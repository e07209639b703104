package cli

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/encoding/logblock"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// answer is what an agent has found. name is that of the machine, or of the task that it was asked about.
type answer struct {
	name string
	*client.Found
}

type answers []answer

func (all *answers) close() {
	for _, a := range *all {
		a.Close()
	}
}

// principals returns those whose output the agents have found.
func (all answers) principals() (names []string) {
	for _, a := range all {
		names = append(names, a.Principals...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// completeSince returns the time from which on nothing that the search asks for has been deleted.
func (all answers) completeSince(params url.Values) time.Time {
	since, _ := time.Parse(time.RFC3339, params.Get("since"))
	for _, a := range all {
		if a.CompleteSince.After(since) {
			since = a.CompleteSince
		}
	}
	return since
}

// failure names the answers that are missing or incomplete.
func (all answers) failure() error {
	var failures []error
	for _, a := range all {
		if leader.IsStatus(a.Err, http.StatusBadRequest) {
			return UsageError{a.Err}
		} else if a.Err != nil {
			failures = append(failures, fmt.Errorf("output from %s may be missing: %w", a.name, a.Err))
		}
	}
	return errors.Join(failures...)
}

// printBlocks prints the answers merged by time. It puts a label before each line.
func (l *logs) printBlocks(all answers, label func(logblock.Block) string) error {
	var sources []logblock.Source
	for _, a := range all {
		sources = append(sources, logblock.Source{Blocks: a.Blocks()})
	}
	out := wholeLines(l.cmd.OutOrStdout(), "")
	withContext := l.params.Get("before") != "0" || l.params.Get("after") != "0"
	var last logblock.Origin
	for b := range logblock.Merge(sources) {
		if b.Origin != last || b.AfterGap {
			_ = out.flush() // the next write fails, too
		}
		if b.AfterGap && withContext && last.Task != "" {
			_, _ = io.WriteString(out.to, "--\n")
		}
		last, out.label = b.Origin, label(b)
		var to io.Writer = out
		if out.label == "" && out.clean == nil && !l.both { // one stream into a pipe stays as it is
			to = out.to
		}
		if _, err := to.Write(b.Text); err != nil {
			return err
		}
	}
	return errors.Join(out.flush(), all.failure())
}
