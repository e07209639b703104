package auth

import (
	"context"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// partial is an object with only the fields that the authorizer needs for filtering.
type partial struct {
	Object
	fields []string
}

// askBatch is like ask, but sends less if the authorizer has said which fields it needs.
func (v *View) askBatch(ctx context.Context, objects []Object) (Verdict, error) {
	if len(v.fields) == 0 || v.second != nil {
		return v.ask(ctx, objects)
	}
	parts := make([]Object, len(objects))
	for i, o := range objects {
		parts[i] = partial{o, v.fields}
	}
	answer, err := v.ask(ctx, parts)
	if err != nil || answer.Revision == v.revision {
		return answer, err
	}
	v.fields = nil // the new policies may need others
	return v.ask(ctx, objects)
}

// pick copies the field at a path with dots.
func pick(into map[string]any, from authorizer.FieldSource, path string) {
	name, rest, deeper := strings.Cut(path, ".")
	switch v := from.Field(name); {
	case deeper && v.Kind() == authorizer.Fields:
		inner, ok := into[name].(map[string]any)
		if !ok {
			inner = map[string]any{}
			into[name] = inner
		}
		pick(inner, v.Fields(), rest)
	case v.Present():
		into[name] = plain(v)
	}
}
