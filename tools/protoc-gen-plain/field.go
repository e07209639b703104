package main

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/compiler/protogen"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	convert      = protogen.GoImportPath(module + "/proto/convert")
	resourceconv = protogen.GoImportPath(module + "/proto/convert/resourceconv")
	resource     = protogen.GoImportPath(module + "/resource")
)

// inline are requests whose contents are arguments of a method.
var inline = map[protoreflect.FullName]bool{
	"mezzo.isolator.v1.PrepareRequest":    true,
	"mezzo.authorizer.v1.TestRequest":     true,
	"mezzo.authorizer.v1.CheckRequest":    true,
	"mezzo.authorizer.v1.ExplainRequest":  true,
	"mezzo.authorizer.v1.CoverageRequest": true,
}

// named are strings with a Go type of their own, which is written by hand.
var named = map[protoreflect.FullName]string{
	"mezzo.allocator.v1.Waiter.code":             "ReasonCode",
	"mezzo.authorizer.v1.Finding.severity":       "Severity",
	"mezzo.authorizer.v1.RevisionsResponse.jobs": "JobRules",
	"mezzo.isolator.v1.Hook.type":                "HookType",
	"mezzo.isolator.v1.Limitation.reason":        "LimitationReason",
	"mezzo.isolator.v1.Namespace.type":           "NamespaceType",
}

// text are fields of bytes that are strings in Go. In a message, a string has to be UTF-8.
var text = map[protoreflect.FullName]bool{
	"mezzo.isolator.v1.Command.path": true,
	"mezzo.isolator.v1.Command.args": true,
	"mezzo.isolator.v1.Command.env":  true,
}

// library are types of other packages with converters of their own.
var library = map[protoreflect.FullName]value{
	"google.protobuf.Timestamp": {
		goType: func(g *protogen.GeneratedFile) string {
			return g.QualifiedGoIdent(protogen.GoImportPath("time").Ident("Time"))
		},
		to: convert.Ident("TimeToProto"), from: convert.Ident("TimeFromProto"),
	},
	"google.protobuf.Duration": {
		goType: func(g *protogen.GeneratedFile) string {
			return g.QualifiedGoIdent(protogen.GoImportPath("time").Ident("Duration"))
		},
		to: convert.Ident("DurationToProto"), from: convert.Ident("DurationFromProto"),
	},
	"mezzo.resource.v1.Resources": {
		goType: func(g *protogen.GeneratedFile) string { return g.QualifiedGoIdent(resource.Ident("Resources")) },
		to:     resourceconv.Ident("ToProto"), from: resourceconv.Ident("FromProto"), fails: true,
	},
	// Limits are always a list.
	"mezzo.resource.v1.Limit": {
		goType: func(g *protogen.GeneratedFile) string {
			return "map[string]" + g.QualifiedGoIdent(resource.Ident("Limit"))
		},
		to: resourceconv.Ident("LimitMapToProto"), from: resourceconv.Ident("LimitMapFromProto"), fails: true, list: true,
	},
}

// value is the Go type of a field, and the functions that convert it. Without functions, the message has the same type.
type value struct {
	goType   func(*protogen.GeneratedFile) string
	to, from protogen.GoIdent
	fails    bool // from returns an error, too
	list     bool // it stands for a whole repeated field or map
}

// field is a field of a struct.
type field struct {
	*protogen.Field
	value
	name string // in Go
}

// isPointer reports whether the field is a pointer in the message, too.
func (f field) isPointer() bool { return f.from.GoName == "" && f.Desc.HasOptionalKeyword() }

// fields returns the fields that a message has as a struct.
func (c *contract) fields(m *protogen.Message) ([]field, error) {
	var out []field
	for _, f := range m.Fields {
		if f.Desc.Name() == "operation_id" {
			continue
		}
		v, err := c.value(f)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Desc.FullName(), err)
		}
		out = append(out, field{Field: f, value: v, name: c.fieldName(f)})
	}
	return out, nil
}

func (c *contract) value(f *protogen.Field) (value, error) {
	if v, ok := special[f.Desc.FullName()]; ok {
		return v, nil
	}
	if c.handwritten && f.Desc.IsMap() && f.Desc.MapValue().Message() != nil {
		return c.value(f.Message.Fields[1])
	}
	if name, ok := named[f.Desc.FullName()]; ok {
		return value{goType: func(*protogen.GeneratedFile) string { return name },
			to: protogen.GoIdent{GoName: "string"}, from: c.plain.Ident(name)}, nil
	}
	if text[f.Desc.FullName()] {
		return value{goType: func(*protogen.GeneratedFile) string { return "string" }, to: convert.Ident("TextToProto"), from: convert.Ident("TextFromProto")}, nil
	}
	if m := f.Message; m != nil && !f.Desc.IsMap() {
		if v, ok := library[m.Desc.FullName()]; ok {
			return v, nil
		}
		if v, ok := special[m.Desc.FullName()]; ok && c.handwritten {
			return v, nil
		}
		if m.Desc.ParentFile().Package() != c.Desc.Package() {
			return value{}, fmt.Errorf("messages of %s need an entry in the table of libraries", m.Desc.ParentFile().Package())
		}
		v := pair("", c.prefix(m))
		v.goType, v.fails = func(*protogen.GeneratedFile) string { return typeName(m) }, c.fails(m)
		return v, nil
	}
	if f.Desc.Kind() == protoreflect.Int32Kind && !f.Desc.IsList() && !f.Desc.HasOptionalKeyword() {
		return value{goType: func(*protogen.GeneratedFile) string { return "int" },
			to: protogen.GoIdent{GoName: "int32"}, from: protogen.GoIdent{GoName: "int"}}, nil
	}
	kind, err := scalar(f)
	return value{goType: func(*protogen.GeneratedFile) string { return kind }}, err
}

// fails reports whether a message can have invalid contents, such as malformed resources. Messages that contain
// themselves aren't supported.
func (c *contract) fails(m *protogen.Message) bool {
	return slices.ContainsFunc(m.Fields, func(f *protogen.Field) bool {
		v, _ := c.value(f) // fields reports the error
		return v.fails
	})
}

// scalar returns the Go type of a field that structs and messages have in common.
func scalar(f *protogen.Field) (string, error) {
	if f.Desc.IsMap() {
		key, element := f.Desc.MapKey().Kind(), f.Desc.MapValue().Kind()
		if key != protoreflect.StringKind || f.Desc.MapValue().Message() != nil {
			return "", fmt.Errorf("maps of %s to %s aren't supported", key, element)
		}
		name, err := scalar(f.Message.Fields[1])
		return "map[string]" + name, err
	}
	switch k := f.Desc.Kind(); k {
	case protoreflect.BytesKind:
		return "[]byte", nil
	case protoreflect.DoubleKind:
		return "float64", nil
	case protoreflect.BoolKind, protoreflect.StringKind, protoreflect.Int64Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind:
		return k.String(), nil
	default:
		return "", fmt.Errorf("fields of the type %s aren't supported", k)
	}
}
