package decisionlog

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

type object = map[string]any

// maxEntry is the size in bytes from which an entry loses fields of its object. A server might refuse a larger one forever.
const maxEntry = 64 << 10

// Decided records an entry for each object of a request.
func (l *Log) Decided(r authorizer.Request, answer authorizer.Answer) {
	if l == nil {
		return
	}
	for i, d := range answer.Decisions {
		if d.Allowed && l.config.OnlyDenied {
			continue
		}
		l.add(r.Subject.Principal, func() []byte {
			in := input(r.Subject, r.Action)
			in["kind"], in["object"] = r.Objects[i].Kind, r.Objects[i].Fields
			method, _ := r.Objects[i].Fields["method"].(string)
			in["access"] = r.Action.Access(method)
			return l.encode(answer.Revision, in, object{"allowed": d.Allowed, "reason": fmt.Sprintf("%.1000s", d.Reason)})
		})
	}
}

// Filtered records that the host got a filter, and whether that lets all, some or none of the objects through. The filter
// itself could contain masked values.
func (l *Log) Filtered(r authorizer.FilterRequest, answer authorizer.FilterAnswer) {
	if l == nil || answer.NeedsBatch || l.config.OnlyDenied && answer.Predicate.Op != authorizer.False {
		return
	}
	l.add(r.Subject.Principal, func() []byte {
		summary := ResultOf(answer.Predicate)
		result := object{"filter": summary.Filter}
		if summary.Digest != "" && len(l.config.Mask) == 0 { // guesses of a masked value could be checked against it
			result["digest"] = summary.Digest
		}
		return l.encode(answer.Revision, input(r.Subject, r.Action), result)
	})
}

func input(s authorizer.Subject, action authorizer.Action) object {
	claims := object{}
	for name, value := range s.Claims {
		claims[name] = value
	}
	subject := object{"authenticated": s.Authenticated, "groups": append([]string{}, s.Groups...), "claims": claims}
	if s.Principal != "" {
		subject["principal"] = s.Principal
	}
	return object{"subject": subject, "action": action}
}

func (l *Log) encode(revision string, in, result object) []byte {
	entry := object{"decision_id": rand.Text(), "timestamp": time.Now().UTC(), "labels": l.labels, "revision": revision, "input": in, "result": result}
	for _, pointer := range l.config.Mask {
		entry = erase(entry, pointer)
	}
	entry = eraseHuge(entry)
	data, err := json.Marshal(entry)
	if len(data) > maxEntry {
		const pointers = 1 << 10 // room for listing every field as erased
		entry = eraseLargest(entry, len(data)+pointers-maxEntry)
		data, err = json.Marshal(entry)
	}
	if err != nil || len(data) > maxEntry {
		data, _ = json.Marshal(erase(entry, "/input/object")) // the rest is text
	}
	return data
}

// fieldsOf returns the fields of an entry's object, or nil.
func fieldsOf(entry object) object {
	in, _ := entry["input"].(object)
	fields, _ := in["object"].(object)
	return fields
}

// eraseHuge removes the object's fields that could never fit. A task can have megabytes of text, which can be six times as long in JSON.
func eraseHuge(entry object) object {
	fields := fieldsOf(entry)
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if textSize(fields[name]) > maxEntry {
			entry = erase(entry, "/input/object/"+name)
		}
	}
	return entry
}

// textSize returns how many bytes of text a value has.
func textSize(value any) (size int) {
	switch v := value.(type) {
	case string:
		size = len(v)
	case []any:
		for _, item := range v {
			size += textSize(item)
		}
	case object:
		for name, field := range v {
			size += len(name) + textSize(field)
		}
	}
	return size
}

// eraseLargest removes the object's largest fields until the entry is at least excess bytes smaller. It keeps the rest, so that a tenant
// can't hide a task's user or volumes by adding a large label.
func eraseLargest(entry object, excess int) object {
	sizes := map[string]int{}
	for name, value := range fieldsOf(entry) {
		data, _ := json.Marshal(value) // it worked for the whole entry
		sizes[name] = len(data)
	}
	for _, name := range slices.SortedFunc(maps.Keys(sizes), func(a, b string) int { return sizes[b] - sizes[a] }) {
		if excess <= 0 {
			break
		}
		entry, excess = erase(entry, "/input/object/"+name), excess-sizes[name]
	}
	return entry
}

// erase removes a value from an entry, and says so in it.
func erase(entry object, pointer string) object {
	entry, found := without(entry, strings.Split(pointer, "/")[1:])
	if found {
		before, _ := entry["erased"].([]string)
		entry["erased"] = append(before, pointer)
	}
	return entry
}

var unescape = strings.NewReplacer("~1", "/", "~0", "~")

// without returns a copy of o without the value at path, or o if there is none.
func without(o object, path []string) (object, bool) {
	name := unescape.Replace(path[0])
	value, found := o[name]
	if inner, _ := value.(object); len(path) > 1 {
		value, found = without(inner, path[1:])
	}
	if !found {
		return o, false
	}
	o = maps.Clone(o)
	if o[name] = value; len(path) == 1 {
		delete(o, name)
	}
	return o, true
}

var maskable = regexp.MustCompile(`^/(result/reason|input/object|input/subject(/principal|/groups|/claims(/[^/]+)?)?)$`)

// checkMask refuses pointers to values that no entry has: with a typo, a secret would be logged.
func checkMask(pointers []string) error {
	for _, pointer := range pointers {
		known := maskable.MatchString(pointer)
		if rest, ok := strings.CutPrefix(pointer, "/input/object/"); ok {
			for _, k := range authorizer.Kinds() {
				known = known || has(k.Kind, strings.Split(rest, "/"))
			}
		}
		if !known {
			return fmt.Errorf("%q points to nothing in /input/subject or /input/object, and isn't /result/reason; write a slash in a name as ~1", pointer)
		}
	}
	return nil
}

func has(kind authorizer.Kind, path []string) bool {
	info, _ := authorizer.KindByName(kind)
	for _, f := range info.Fields {
		if f.Name == path[0] {
			return len(path) == 1 || (f.Type == authorizer.FieldMap || f.Type == authorizer.FieldNumbers) && len(path) == 2 || has(f.Kind, path[1:])
		}
	}
	return false
}
