package policy

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	contract "github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// question is a request to evaluate policies for, from the flags of `mezzo policy explain`.
type question struct {
	action, principal     string
	claims                map[string]string
	object, objectFile    string
	groups, set           []string
	role, user            string
	team, job, membership string
}

// request turns the flags into a request. Its errors are usage errors, except for files that can't be read.
func (q question) request(in io.Reader) (contract.Request, error) {
	info, err := q.actionInfo()
	if err != nil {
		return contract.Request{}, err
	}
	memberships := []string{contract.MembershipAdmin, contract.MembershipMember, contract.MembershipBalancer, contract.MembershipMonitor}
	if q.membership != "" && !slices.Contains(memberships, q.membership) {
		return contract.Request{}, cli.UsageError{Err: fmt.Errorf("unknown --membership %q; pass one of %s", q.membership, strings.Join(memberships, ", "))}
	}
	fields, err := q.fields(in)
	if err != nil {
		return contract.Request{}, err
	}
	for _, s := range slices.Concat(q.short(info.Object), q.set) {
		if err := setField(fields, info.Object, s); err != nil {
			return contract.Request{}, cli.UsageError{Err: err}
		}
	}
	if err := checkFields("", info.Object, fields); err != nil {
		return contract.Request{}, cli.UsageError{Err: err}
	}
	return contract.Request{
		Subject: contract.Subject{Principal: q.principal, Groups: q.groups, Claims: q.claims, Authenticated: q.principal != "" || len(q.claims) > 0},
		Action:  info.Action, Objects: []contract.Object{{Kind: info.Object, Fields: fields}},
	}, nil
}

// actionInfo looks up the action. Its name may be in capitals, as Mesos writes it.
func (q question) actionInfo() (contract.ActionInfo, error) {
	if q.action == "" {
		return contract.ActionInfo{}, cli.UsageError{Err: errors.New("--action is missing; pass one such as --action run_task (docs/reference/policy-input.md lists them)")}
	}
	name := strings.ToLower(q.action)
	info, ok := contract.ActionByName(name)
	if ok {
		return info, nil
	}
	var known []string
	for _, a := range contract.Actions() {
		known = append(known, string(a.Action))
	}
	meant := cmp.Or(display.Suggest(name, known), "; docs/reference/policy-input.md lists the actions")
	return info, cli.UsageError{Err: fmt.Errorf("unknown --action %q%s", q.action, meant)}
}

// fields returns the fields in --object or --object-file.
func (q question) fields(in io.Reader) (map[string]any, error) {
	text, from := []byte(q.object), "--object"
	switch {
	case q.object != "" && q.objectFile != "":
		return nil, cli.UsageError{Err: errors.New("pass either --object or --object-file, not both")}
	case q.objectFile != "":
		from = "--object-file " + q.objectFile
		var err error
		text, err = textfile.ReadArgument(q.objectFile, in)
		if err != nil {
			return nil, fmt.Errorf("read --object-file: %w", err)
		}
	case q.object == "":
		return map[string]any{}, nil
	}
	var fields map[string]any
	if err := json.Unmarshal(text, &fields); err != nil {
		return nil, cli.UsageError{Err: fmt.Errorf("%s: not a JSON object: %w", from, err)}
	}
	if fields == nil {
		return nil, cli.UsageError{Err: fmt.Errorf("%s: not a JSON object: null", from)}
	}
	return fields, nil
}

// short returns --role, --user and the flags for jobs as FIELD=VALUE for an object of the kind.
func (q question) short(kind contract.Kind) []string {
	var out []string
	if q.role != "" {
		name := "role"
		switch kind {
		case contract.RoleKind:
			name = "name"
		case contract.FrameworkKind:
			name = "roles"
		}
		out = append(out, name+"="+q.role)
	}
	user, job := "user", "job"
	if kind == contract.JobKind {
		user, job = "users", "name"
	}
	for _, flag := range [][2]string{{user, q.user}, {"team", q.team}, {job, q.job}, {"membership", q.membership}} {
		if flag[1] != "" {
			out = append(out, flag[0]+"="+flag[1])
		}
	}
	if kind == contract.JobKind && q.user != "" {
		out = append(out, "task.user="+q.user)
	}
	return out
}

// setField sets FIELD=VALUE, where FIELD is a path.
func setField(fields map[string]any, kind contract.Kind, set string) error {
	path, value, ok := strings.Cut(set, "=")
	if !ok || path == "" {
		return fmt.Errorf("--set must be FIELD=VALUE, not %q", set)
	}
	steps := strings.Split(path, ".")
	for i, step := range steps {
		f, err := fieldOf(kind, strings.Join(steps[:i], "."), step)
		if err != nil {
			return err
		}
		last := i == len(steps)-1
		switch {
		case f.Type == contract.FieldMap && !last:
			return put(fields, step, strings.Join(steps[i+1:], "."), value) // label keys can contain dots
		case f.Type == contract.FieldNumbers && !last:
			n, err := strconv.ParseFloat(value, 64)
			if err != nil {
				return fmt.Errorf("--set %s: %q is not a number", set, value)
			}
			return put(fields, step, strings.Join(steps[i+1:], "."), n)
		case f.Type == contract.FieldObject && !last:
			inner, ok := fields[step].(map[string]any)
			if !ok {
				inner = map[string]any{}
				fields[step] = inner
			}
			fields, kind = inner, f.Kind
			continue
		case !last:
			return fmt.Errorf("--set %s: %s has type %s and no fields", set, step, f.Type)
		}
		fields[step], err = parseField(f, value)
		if err != nil {
			return fmt.Errorf("--set %s: %w", set, err)
		}
	}
	return nil
}

func put(fields map[string]any, name, key string, value any) error {
	m, ok := fields[name].(map[string]any)
	if !ok {
		m = map[string]any{}
		fields[name] = m
	}
	m[key] = value
	return nil
}

// parseField parses a value for a field.
func parseField(f contract.FieldInfo, value string) (any, error) {
	switch f.Type {
	case contract.FieldNumber:
		return strconv.ParseFloat(value, 64)
	case contract.FieldBool:
		return strconv.ParseBool(value)
	case contract.FieldStrings:
		var out []any
		for s := range strings.SplitSeq(value, ",") {
			out = append(out, s)
		}
		return out, nil
	case contract.FieldMap, contract.FieldNumbers, contract.FieldObject:
		return nil, fmt.Errorf("%s has type %s; set one of its fields with %s.NAME=VALUE", f.Name, f.Type, f.Name)
	}
	return value, nil
}

// fieldOf looks up a field of a kind. at is the path to the object, for error messages.
func fieldOf(kind contract.Kind, at, name string) (contract.FieldInfo, error) {
	info, _ := contract.KindByName(kind)
	known := make([]string, 0, len(info.Fields))
	for _, f := range info.Fields {
		if f.Name == name {
			return f, nil
		}
		known = append(known, f.Name)
	}
	if at != "" {
		at += ": "
	}
	if len(known) == 0 {
		return contract.FieldInfo{}, fmt.Errorf("%s%s objects have no fields, so no %q", at, kind, name)
	}
	meant := display.Suggest(name, known)
	if meant == "" {
		meant = "; its fields are " + strings.Join(known, ", ")
	}
	return contract.FieldInfo{}, fmt.Errorf("%s%s has no field %q%s", at, info.Doc, name, meant)
}

// checkFields returns an error for fields that the host never sends. With such a field, a rule could seem to work here
// that never applies in a cluster.
func checkFields(at string, kind contract.Kind, fields map[string]any) error {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		value := fields[name]
		f, err := fieldOf(kind, at, name)
		if err != nil {
			return err
		}
		path := strings.TrimPrefix(at+"."+name, ".")
		if inner, ok := value.(map[string]any); ok && f.Type == contract.FieldObject {
			if err := checkFields(path, f.Kind, inner); err != nil {
				return err
			}
			continue
		}
		if !fits(f.Type, value) {
			return fmt.Errorf("%s: want a value of type %s, not %v", path, f.Type, value)
		}
	}
	return nil
}

func fits(t contract.FieldType, value any) bool {
	isText := func(v any) bool { _, ok := v.(string); return ok }
	switch v := value.(type) {
	case string:
		return t == contract.FieldString
	case float64:
		return t == contract.FieldNumber
	case bool:
		return t == contract.FieldBool
	case []any:
		return t == contract.FieldStrings && !slices.ContainsFunc(v, func(x any) bool { return !isText(x) })
	case map[string]any:
		for _, x := range v {
			if _, isNumber := x.(float64); t == contract.FieldMap && !isText(x) || t == contract.FieldNumbers && !isNumber {
				return false
			}
		}
		return t == contract.FieldMap || t == contract.FieldNumbers
	}
	return false
}
