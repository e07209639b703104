package opa

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/open-policy-agent/opa/v1/util"
)

// teams is the shared data as JSON: the administrators, the teams and, if the policies read it, the month's usage. It may be empty.
type teams []byte

func (t teams) decode() (data map[string]any, _ error) {
	if len(t) == 0 {
		return nil, nil
	}
	if err := util.UnmarshalJSON(t, &data); err != nil {
		return nil, fmt.Errorf("decode the shared teams: %w", err)
	}
	return data, nil
}

// over merges the teams into a policy's own data. Lists, such as admins, are combined. A shared team replaces a team of the same name.
func (t teams) over(own map[string]any) (map[string]any, error) {
	shared, err := t.decode()
	if err != nil {
		return nil, err
	}
	all := map[string]any{}
	maps.Copy(all, own)
	for key, value := range shared {
		switch value := value.(type) {
		case []any:
			list, _ := own[key].([]any)
			all[key] = unite(list, value)
		case map[string]any:
			byName := map[string]any{}
			ownByName, _ := own[key].(map[string]any)
			maps.Copy(byName, ownByName)
			maps.Copy(byName, value)
			all[key] = byName
		}
	}
	return all, nil
}

func unite(own, shared []any) []any {
	all := append([]any{}, own...)
	for _, item := range shared {
		if !slices.ContainsFunc(own, func(known any) bool { return reflect.DeepEqual(known, item) }) {
			all = append(all, item)
		}
	}
	return all
}

// withTeams returns the policy with t as its shared teams. The revision stays the same, because it covers only the policy's own files.
func (p *policy) withTeams(ctx context.Context, t teams) (*policy, error) {
	if bytes.Equal(p.teams, t) {
		return p, nil
	}
	next := &policy{revision: p.revision, loaded: time.Now(), entry: p.entry, paths: p.paths, data: p.data, teams: t}
	if err := next.compile(ctx, p.modules); err != nil {
		return nil, err
	}
	return next, nil
}
