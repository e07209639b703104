package main

import (
	"strconv"

	"google.golang.org/protobuf/compiler/protogen"
	"google.golang.org/protobuf/reflect/protoreflect"
)

func generateDecoder(g *protogen.GeneratedFile, m *protogen.Message) {
	g.P()
	g.P("// DecodeMesosJSON reads the next value of d, which must be an object, into the message.")
	g.P("func (x *", m.GoIdent, ") DecodeMesosJSON(d *", jsonwire.Ident("Decoder"), ") {")
	g.P("for o := d.Object(); o.Next(); {")
	if len(m.Fields) == 0 {
		g.P("d.Skip()")
	} else {
		g.P("switch string(o.Name()) {")
		for _, f := range m.Fields {
			g.P("case ", strconv.Quote(string(f.Desc.Name())), ":")
			decodeField(g, f)
		}
		g.P("default:")
		g.P("d.Skip()")
		g.P("}")
	}
	g.P("}")
	g.P("}")
}

func decodeField(g *protogen.GeneratedFile, f *protogen.Field) {
	if f.Message != nil && !f.Desc.IsMap() && f.Message.Desc.FullName() != "google.protobuf.Duration" {
		decodeMessage(g, f)
		return
	}
	if f.Oneof == nil {
		g.P(append([]any{"x.", f.GoName, " = "}, decodeCall(g, f)...)...)
		return
	}
	value := "v"
	if f.Message == nil && f.Desc.Kind() != protoreflect.BytesKind {
		value = "*v"
	}
	g.P(append(append([]any{"if v := "}, decodeCall(g, f)...), "; v != nil {")...)
	g.P("x.", f.Oneof.GoName, " = &", f.GoIdent, "{", f.GoName, ": ", value, "}")
	g.P("}")
}

// decodeMessage reads a field of messages. If the JSON has the field twice, the last one counts.
func decodeMessage(g *protogen.GeneratedFile, f *protogen.Field) {
	name, field := strconv.Quote(string(f.Desc.Name())), "x."+f.GoName
	switch {
	case f.Desc.IsList():
		g.P(field, " = nil")
		g.P("for a := d.Array(); a.Next() && d.EnterElement(", name, ", len(", field, ")); d.Leave() {")
		g.P("v := new(", f.Message.GoIdent, ")")
		g.P("v.DecodeMesosJSON(d)")
		g.P(field, " = append(", field, ", v)")
	case f.Oneof != nil:
		g.P("if d.Enter(", name, ") {")
		g.P("v := new(", f.Message.GoIdent, ")")
		g.P("v.DecodeMesosJSON(d)")
		g.P("x.", f.Oneof.GoName, " = &", f.GoIdent, "{", f.GoName, ": v}")
		g.P("d.Leave()")
	default:
		g.P("if ", field, " = nil; d.Enter(", name, ") {")
		g.P(field, " = new(", f.Message.GoIdent, ")")
		g.P(field, ".DecodeMesosJSON(d)")
		g.P("d.Leave()")
	}
	g.P("}")
}

// decodeCall returns the parts of the expression that reads the field.
func decodeCall(g *protogen.GeneratedFile, f *protogen.Field) []any {
	name := strconv.Quote(string(f.Desc.Name()))
	list := ""
	if f.Desc.IsList() {
		list = "s"
	}
	switch {
	case f.Desc.IsMap() && f.Message.Fields[1].Message == nil:
		return []any{"d.StringMap(", name, ")"}
	case f.Desc.IsMap():
		return []any{jsonwire.Ident("Map"), "[", f.Message.Fields[1].Message.GoIdent, "](d, ", name, ")"}
	case f.Enum != nil:
		return []any{jsonwire.Ident("Enum" + list), "[", f.Enum.GoIdent, "](d, ", name, ", ", enumTable(f, "_value"), ")"}
	case f.Message == nil:
		return []any{"d.", scalarMethod(f) + list, "(", name, ")"}
	}
	return []any{"d.Duration(", name, ")"}
}

func scalarMethod(f *protogen.Field) string {
	switch f.Desc.Kind() {
	case protoreflect.StringKind:
		return "String"
	case protoreflect.BytesKind:
		return "Bytes"
	case protoreflect.BoolKind:
		return "Bool"
	case protoreflect.DoubleKind:
		return "Double"
	case protoreflect.Int32Kind:
		return "Int32"
	case protoreflect.Int64Kind:
		return "Int64"
	case protoreflect.Uint32Kind:
		return "Uint32"
	case protoreflect.Uint64Kind:
		return "Uint64"
	}
	panic("unsupported type of field " + string(f.Desc.FullName()))
}
