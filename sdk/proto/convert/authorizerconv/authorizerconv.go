// Package authorizerconv converts the types of package authorizer to the messages of mezzo.authorizer.v1
// and back. Both ends of a plugin's connection use it.
package authorizerconv

import (
	"fmt"

	"google.golang.org/protobuf/types/known/structpb"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	authorizerv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/authorizer/v1"
)

// RequestToProto encodes a request. It returns an error if a field has no JSON representation.
func RequestToProto(r authorizer.Request) (*authorizerv1.AuthorizeRequest, error) {
	out := &authorizerv1.AuthorizeRequest{
		Subject:   SubjectToProto(r.Subject),
		Action:    string(r.Action),
		Filtering: r.Filtering,
		Objects:   make([]*authorizerv1.Object, 0, len(r.Objects)),
	}
	for _, o := range r.Objects {
		fields, err := structToProto(o.Fields)
		if err != nil {
			return nil, fmt.Errorf("encode %s: %w", o.Kind, err)
		}
		out.Objects = append(out.Objects, &authorizerv1.Object{Kind: string(o.Kind), Fields: fields})
	}
	return out, nil
}

// RequestFromProto decodes a request.
func RequestFromProto(p *authorizerv1.AuthorizeRequest) authorizer.Request {
	out := authorizer.Request{
		Subject:   SubjectFromProto(p.GetSubject()),
		Action:    authorizer.Action(p.GetAction()),
		Filtering: p.GetFiltering(),
	}
	for _, o := range p.GetObjects() {
		out.Objects = append(out.Objects, authorizer.Object{Kind: authorizer.Kind(o.GetKind()), Fields: o.GetFields().AsMap()})
	}
	return out
}

// structToProto encodes a map. Unlike structpb, it also accepts lists and maps of strings.
func structToProto(m map[string]any) (*structpb.Struct, error) {
	out := &structpb.Struct{Fields: make(map[string]*structpb.Value, len(m))}
	for name, v := range m {
		p, err := valueToProto(authorizer.ValueOf(v))
		if err != nil {
			return nil, fmt.Errorf("field %q: %w", name, err)
		}
		out.Fields[name] = p
	}
	return out, nil
}

func valueToProto(v authorizer.Value) (*structpb.Value, error) {
	switch v.Kind() {
	case authorizer.Null:
		return structpb.NewNullValue(), nil
	case authorizer.Bool:
		return structpb.NewBoolValue(v.Truth()), nil
	case authorizer.Number:
		return structpb.NewNumberValue(v.Number()), nil
	case authorizer.String:
		return structpb.NewStringValue(v.Text()), nil
	case authorizer.List:
		return listToProto(v.Items())
	case authorizer.Fields:
		return fieldsToProto(v.Fields())
	default:
		return nil, fmt.Errorf("value has no JSON representation")
	}
}

func listToProto(items authorizer.Items) (*structpb.Value, error) {
	list := &structpb.ListValue{}
	for i := range items.Len() {
		p, err := valueToProto(items.At(i))
		if err != nil {
			return nil, err
		}
		list.Values = append(list.Values, p)
	}
	return structpb.NewListValue(list), nil
}

func fieldsToProto(f authorizer.FieldSource) (*structpb.Value, error) {
	out := &structpb.Struct{Fields: map[string]*structpb.Value{}}
	var failed error
	f.Each(func(name string, x authorizer.Value) bool {
		p, err := valueToProto(x)
		if err != nil {
			failed = fmt.Errorf("field %q: %w", name, err)
			return false
		}
		out.Fields[name] = p
		return true
	})
	return structpb.NewStructValue(out), failed
}
