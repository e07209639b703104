package migrate

import (
	"cmp"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
)

// policies decide as Mesos does, once the ACLs are added as their data.
//
//go:embed policies
var policies embed.FS

// aclList describes a list in the ACLs: the name of its entries' second entity, and the field that this is compared with.
type aclList struct{ List, Entity, Field string }

func aclLists() map[string]aclList {
	var actions map[string][]aclList
	table, _ := policies.ReadFile("policies/actions/data.json") // embedded and tested
	_ = json.Unmarshal(table, &actions)
	lists := map[string]aclList{}
	for _, l := range slices.Concat(slices.Collect(maps.Values(actions))...) {
		lists[l.List] = l
	}
	return lists
}

func (m *Migration) acls(value string) error {
	if !m.usesACLs() {
		return nil
	}
	var all map[string]json.RawMessage
	if err := decode(value, &all); err != nil {
		return err
	}
	lists, rewritten := aclLists(), false
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if strict, ok := strictForm(name, all[name]); ok {
			all[name], rewritten = strict, true
		}
		if err := checkList(cmp.Or(oldLists[name], name), string(all[name]), lists); err != nil && name != removeQuotas {
			m.say(Mistake, "acls", "%s: %s", name, err)
		}
	}
	if m.renameLists(all) || rewritten {
		text, _ := json.MarshalIndent(all, "", "  ") // it came from JSON
		value = string(text)
	}
	if all["register_agents"] != nil || string(all["permissive"]) == "false" && m.options.Daemon == "master" {
		m.say(Changed, "acls", "register_agents has no effect: with TLS, the agents that have a certificate can join")
	}
	m.say(Changed, "acls", "teardown_frameworks also decides about `mezzo kill`. Only the admins in data.json may do what Mesos has no ACL for")
	folder := filepath.Dir(filepath.Dir(m.add("policies/acls/data.json", []byte(value+"\n"), 0o644)))
	m.set(opa+"/config/policies", folder)
	return fs.WalkDir(policies, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := policies.ReadFile(path)
		m.add(path, content, 0o644)
		return err
	})
}

// oldLists are the names that earlier versions of Mesos had for lists. Later ones ignore them.
var oldLists = map[string]string{
	"shutdown_frameworks": "teardown_frameworks", "set_quotas": "update_quotas", "get_weights": "view_roles",
	"launch_standalone_container": "launch_standalone_containers", "kill_standalone_container": "kill_standalone_containers",
	"wait_standalone_container": "wait_standalone_containers", "remove_standalone_container": "remove_standalone_containers",
	"modify_resource_provider_config": "modify_resource_provider_configs",
}

// removeQuotas is an old list that can't be renamed: it names those who have set a quota, which no master remembers.
const removeQuotas = "remove_quotas"

// renameLists replaces the old names of lists, and reports whether there were any.
func (m *Migration) renameLists(all map[string]json.RawMessage) (found bool) {
	for _, old := range slices.Sorted(maps.Keys(all)) {
		switch name := oldLists[old]; {
		case old == removeQuotas:
			m.say(ToDo, "acls", "%s is left out, as it is since Mesos 1.3. Check update_quotas, which also says who may remove a quota", old)
		case name == "":
			continue
		case all[name] != nil:
			m.say(Changed, "acls", "%s is left out, because %s replaces it", old, name)
		default:
			all[name] = all[old]
			m.say(ToDo, "acls", "%s is now %s. Check its entries: they apply, although recent versions of Mesos ignore the old name", old, name)
		}
		delete(all, old)
		found = true
	}
	return found
}

// strictForm returns a list, or permissive, as the policy reads it, and whether that is different. Mesos also takes a boolean in quotes, and
// one value in place of an array.
func strictForm(name string, value json.RawMessage) (json.RawMessage, bool) {
	var parsed any
	_ = json.Unmarshal(value, &parsed) // it's part of a valid document
	if name == "permissive" {
		return fmt.Append(nil, parsed), parsed == "true" || parsed == "false"
	}
	entries, _ := parsed.([]any)
	_, different := parsed.(map[string]any)
	if different {
		entries = []any{parsed}
	}
	for _, entry := range entries {
		entities, _ := entry.(map[string]any)
		for _, e := range entities {
			fields, _ := e.(map[string]any)
			if one, ok := fields["values"].(string); ok {
				fields["values"], different = []string{one}, true
			}
		}
	}
	strict, _ := json.Marshal(entries)
	return strict, different
}

// checkList is stricter than Mesos, which ignores names that it doesn't know, and then allows what they should deny.
func checkList(name, value string, lists map[string]aclList) error {
	if name == "permissive" {
		return decode(value, new(bool))
	}
	l, ok := lists[name]
	if !ok {
		return fmt.Errorf("there is no such list%s", display.Suggest(name, append(slices.Sorted(maps.Keys(lists)), "permissive")))
	}
	var entries []map[string]entity
	if err := decode(value, &entries); err != nil {
		return err
	}
	for i, e := range entries {
		if len(e) != 2 || e["principals"] == nil || e[l.Entity] == nil {
			return fmt.Errorf("entry %d must have principals and %s, and nothing else", i+1, l.Entity)
		}
		if err := errors.Join(e["principals"].check(true), e[l.Entity].check(l.Field != "")); err != nil {
			return fmt.Errorf("entry %d: %w", i+1, err)
		}
	}
	return nil
}

// entity isn't a struct, because the case of its names matters.
type entity map[string]json.RawMessage

// check returns an error if the entity is invalid. some says whether it may list values.
func (e entity) check(some bool) error {
	kind := "SOME"
	for name, value := range e {
		into := map[string]any{"type": &kind, "values": new([]string)}[name]
		if into == nil || json.Unmarshal(value, into) != nil {
			return fmt.Errorf("%q is neither a type nor a list of values", name)
		}
	}
	allowed := []string{"ANY", "NONE"}
	if some {
		allowed = append(allowed, "SOME")
	}
	if !slices.Contains(allowed, kind) {
		return fmt.Errorf("the type is %q, and must be %s", kind, strings.Join(allowed, " or "))
	}
	return nil
}
