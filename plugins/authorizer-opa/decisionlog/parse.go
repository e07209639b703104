package decisionlog

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// Entry is a record in the decision log. It holds either a decision about one object, or a list filter.
type Entry struct {
	Timestamp time.Time
	Revision  string
	Input     struct {
		Subject authorizer.Subject
		Action  authorizer.Action
		Kind    authorizer.Kind
		Object  map[string]any
	}
	Result Result
	// Erased lists JSON pointers to the values that were left out of the log.
	Erased []string
}

// Result is the outcome in an Entry. Either Allowed or Filter is set.
type Result struct {
	Allowed *bool
	Reason  string
	// Filter says which objects pass: all, some or none.
	Filter string
	// Digest is a hash of the filter. It's left out if the log masks any values.
	Digest string
}

// Parse reads an entry of a log.
func Parse(text []byte) (e Entry, _ error) {
	err := json.Unmarshal(text, &e)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return e, fmt.Errorf("not a decision: %s can't be a JSON %s", strings.ToLower(wrong.Field), wrong.Value)
	}
	switch {
	case err != nil:
		return e, fmt.Errorf("invalid JSON: %w", err)
	case e.Input.Action == "":
		return e, errors.New("not a decision: input.action is missing")
	case (e.Result.Allowed != nil) == slices.Contains([]string{"all", "some", "none"}, e.Result.Filter):
		return e, errors.New("not a decision: result needs either allowed or filter")
	}
	return e, nil
}

// Unknown returns the dotted paths of the input's erased fields.
func (e *Entry) Unknown() (paths []string) {
	for _, pointer := range e.Erased {
		if path, ok := strings.CutPrefix(pointer, "/input/"); ok {
			paths = append(paths, unescape.Replace(strings.ReplaceAll(path, "/", ".")))
		}
	}
	return paths
}

// ResultOf summarizes a filter.
func ResultOf(p authorizer.Predicate) Result {
	switch p.Op {
	case authorizer.True:
		return Result{Filter: "all"}
	case authorizer.False:
		return Result{Filter: "none"}
	}
	return Result{Filter: "some", Digest: digest(p)}
}

// digest hashes a predicate. It ignores the order of the predicate's parts, because that order changes when rules are moved.
func digest(p authorizer.Predicate) string {
	parts := make([]string, len(p.Of))
	for i, part := range p.Of {
		parts[i] = digest(part)
	}
	slices.Sort(parts)
	text, _ := json.Marshal([]any{p.Op, p.Left, p.Right, parts}) // can't fail: the predicate's constants come from JSON
	return fmt.Sprintf("%.16x", sha256.Sum256(text))
}
