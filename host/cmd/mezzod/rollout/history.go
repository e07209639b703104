package rollout

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// MaxEntries is how many rollouts the history keeps, as long as they fit into a document.
const MaxEntries = 30

// History is the content of the shared document replica.ClusterHistory.
type History struct {
	// Entries has the newest rollout first.
	Entries []Entry `json:"entries"`
	// Highest is the highest revision that was ever rolled out. No number is used for two texts.
	Highest int `json:"highest"`
	// Reboot is zero unless `mezzo cluster reboot` is unfinished.
	Reboot Reboot `json:"reboot,omitzero"`
}

// Reboot is the progress of `mezzo cluster reboot`.
type Reboot struct {
	// Done has the IDs of the machines that have passed their trial. Updated is when Done or Boot last changed.
	Done    []string  `json:"done"`
	Updated time.Time `json:"updated"`
	// Machine and Agent are the IDs of the one that the command is working on. WasInactive is set if an operator had deactivated it.
	Machine     string `json:"machine"`
	Agent       string `json:"agent"`
	WasInactive bool   `json:"was_inactive"`
	// Missing says how many instances jobs lacked even before the drain.
	Missing map[string]int `json:"missing,omitempty"`
	// Boot is the one that the command has told the machine to end. It's zero before that.
	Boot Boot `json:"boot"`
}

// Boot identifies the time between two reboots of a machine.
type Boot struct {
	Kernel string `json:"kernel"`
	// A configured Command may restart a container, which keeps the kernel's boot ID. So Agent then identifies the agent's process.
	Command string `json:"command"`
	Agent   string `json:"agent"`
}

// HasEnded reports whether the machine has rebooted. A change of the command restarts the agent, so that restart doesn't count.
func (b Boot) HasEnded(now Boot) bool {
	return b != Boot{} && (b.Kernel != now.Kernel || b.Command == now.Command && b.Agent != now.Agent)
}

// SaveReboot stores the progress of a reboot.
func (d *Driver) SaveReboot(ctx context.Context, r Reboot) error {
	return d.edit(ctx, "note the progress of a reboot", func(s *Stored) { s.History.Reboot = r })
}

// Entry is one rollout.
type Entry struct {
	Revision clusterfile.Revision `json:"revision"`
	// Replaces is the revision that the cluster had before.
	Replaces int       `json:"replaces"`
	By       string    `json:"by"`
	At       time.Time `json:"at"`
	Message  string    `json:"message,omitempty"`
	Outcome  Outcome   `json:"outcome"`
	Rollback bool      `json:"rollback,omitempty"`
	// Reason says why the rollout failed.
	Reason string `json:"reason,omitempty"`
}

// Outcome says how a rollout has ended.
type Outcome string

// The outcomes. An unfinished rollout is still running, or was interrupted.
const (
	Unfinished Outcome = "unfinished"
	Applied    Outcome = "applied"
	Failed     Outcome = "failed"
)

// begin adds an entry. If it continues an unfinished rollout, it replaces that one's entry.
func (h *History) begin(e Entry) {
	if len(h.Entries) > 0 && h.Entries[0].Outcome == Unfinished && h.Entries[0].Revision == e.Revision {
		e.Message, h.Entries = cmp.Or(e.Message, h.Entries[0].Message), h.Entries[1:]
	}
	h.Entries = slices.Insert(h.Entries[:min(len(h.Entries), MaxEntries-1)], 0, e)
	h.Highest = max(h.Highest, e.Revision.Number)
	for len(encode(h)) > document.MaxSize/2 && len(h.Entries) > 1 {
		h.Entries = h.Entries[:len(h.Entries)-1]
	}
}

// Stored is what the masters store about the cluster's file.
type Stored struct {
	Document clusterfile.Document
	History  History
}

// Read returns the cluster's file and its history.
func Read(ctx context.Context, c *client.Client) (s Stored, err error) {
	if _, err = readDocument(ctx, c, replica.ClusterFile, &s.Document); err == nil {
		_, err = readDocument(ctx, c, replica.ClusterHistory, &s.History)
	}
	return s, err
}

func readDocument(ctx context.Context, c *client.Client, key document.Key, into any) (version uint64, _ error) {
	version, err := replica.Client{Masters: c.Client}.Read(ctx, key, into)
	if err != nil {
		return 0, fmt.Errorf("read document %s: %w", key, err)
	}
	return version, nil
}

func encode(value any) []byte {
	data, _ := json.Marshal(value) // can't fail for the two documents
	return data
}

// Change is what a command asks for.
type Change struct {
	Revision clusterfile.Revision
	// Source is the file as the user wrote it, if that differs from the revision. Daemons check it, so that their errors have its lines.
	Source string
	// rollback is set for a revision from the history, which may name machines that have left since.
	rollback bool
}

// ChangeTo returns the change to a file. The current file and that of an unfinished rollout keep their numbers.
func (s Stored) ChangeTo(text string) Change {
	known := []clusterfile.Revision{s.Document.Current}
	if last := s.unfinished(); last != nil {
		known = append(known, last.Revision)
	}
	for _, r := range known {
		if r.Number > 0 && r.Text == text {
			return Change{Revision: r}
		}
	}
	return Change{Revision: clusterfile.Revision{Number: max(s.History.Highest, s.Document.Current.Number) + 1, Text: text}}
}

// HasMachines reports whether the current file has a machines block.
func (s Stored) HasMachines() bool {
	file, err := clusterfile.Parse("", []byte(s.Document.Current.Text))
	return err != nil || len(file.Groups) > 0
}

func (s Stored) unfinished() *Entry {
	if len(s.History.Entries) == 0 || s.History.Entries[0].Outcome != Unfinished {
		return nil
	}
	return &s.History.Entries[0]
}

// CheckFinished returns an error while the machines may have different revisions.
func (s Stored) CheckFinished() error {
	if s.unfinished() != nil || len(s.Document.Assignments) > 0 {
		return errors.New("a rollout of the cluster's file is unfinished; finish it first, or run `mezzo cluster rollback`")
	}
	return nil
}

// Revision returns a revision from the history. Revision 0 is the state before the first file.
func (s Stored) Revision(number int) (clusterfile.Revision, error) {
	known := []clusterfile.Revision{{}, s.Document.Current}
	for _, e := range s.History.Entries {
		known = append(known, e.Revision)
	}
	if i := slices.IndexFunc(known, func(r clusterfile.Revision) bool { return r.Number == number }); i >= 0 {
		return known[i], nil
	}
	return clusterfile.Revision{}, fmt.Errorf("the history has no revision %d; see `mezzo cluster history`", number)
}

// Rollback returns the change back to a revision.
func (s Stored) Rollback(number int) (Change, error) {
	r, err := s.Revision(number)
	return Change{Revision: r, rollback: true}, err
}

// Previous returns the change that undoes the last rollout, or what has been done of it. It continues an interrupted rollback.
func (s Stored) Previous() (Change, error) {
	current := s.Document.Current.Number
	switch last := s.unfinished(); {
	case last != nil && last.Rollback:
		return s.Rollback(last.Revision.Number)
	case last != nil || len(s.Document.Assignments) > 0:
		return s.Rollback(current)
	case len(s.History.Entries) > 0 && s.History.Entries[0].Outcome == Failed:
		return Change{}, fmt.Errorf("the last rollout has failed, and the cluster is already back at revision %d; "+
			"to go further back, name a revision from `mezzo cluster history`", current)
	}
	for _, e := range s.History.Entries {
		if e.Outcome == Applied && e.Revision.Number != e.Replaces {
			return s.Rollback(e.Replaces)
		}
	}
	return Change{}, errors.New("the history has no change to take back; see `mezzo cluster history`")
}
