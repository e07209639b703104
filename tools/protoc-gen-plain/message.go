package main

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/compiler/protogen"
)

// structure generates the struct of a message.
func (c *contract) structure(m *protogen.Message, fields []field) {
	c.types.P()
	c.comment(m.Comments.Leading)
	c.types.P("type ", m.GoIdent.GoName, " struct {")
	for _, f := range fields {
		c.comment(f.Comments.Leading)
		prefix := ""
		switch {
		case f.Desc.IsList() && !f.list:
			prefix = "[]"
		case f.Desc.HasOptionalKeyword():
			prefix = "*"
		}
		c.types.P(f.name, " ", prefix, f.goType(c.types))
	}
	c.types.P("}")
}

// toProto generates the function that encodes a struct.
func (c *contract) toProto(m *protogen.Message, fields []field) {
	g, name, plain := c.converters, c.prefix(m), c.plain.Ident(typeName(m))
	operation := m.Fields != nil && m.Fields[0].Desc.Name() == "operation_id"
	g.P()
	g.P("// ", name, "ToProto encodes a value of the type ", typeName(m), ".")
	if operation {
		g.P("func ", name, "ToProto(operationID string, x ", plain, ") *", m.GoIdent, " {")
	} else {
		g.P("func ", name, "ToProto(x ", plain, ") *", m.GoIdent, " {")
	}
	g.P("return &", m.GoIdent, "{")
	if operation {
		g.P("OperationId: operationID,")
	}
	for _, f := range fields {
		switch {
		case f.to.GoName == "":
			g.P(f.GoName, ": x.", f.name, ",")
		case f.Desc.IsList() && !f.list:
			g.P(f.GoName, ": ", convert.Ident("List"), "(x.", f.name, ", ", call(f.to), "),")
		case f.Desc.IsMap() && !f.list:
			g.P(f.GoName, ": ", convert.Ident("Map"), "(x.", f.name, ", ", call(f.to), "),")
		case f.Desc.HasOptionalKeyword():
			g.P(f.GoName, ": ", convert.Ident("ToOptional"), "(x.", f.name, ", ", call(f.to), "),")
		default:
			g.P(f.GoName, ": ", call(f.to), "(x.", f.name, "),")
		}
	}
	g.P("}")
	g.P("}")
}

// fromProto generates the function that decodes a message.
func (c *contract) fromProto(m *protogen.Message, fields []field) {
	g, name, plain := c.converters, c.prefix(m), c.plain.Ident(typeName(m))
	g.P()
	if !c.fails(m) {
		g.P("// ", name, "FromProto decodes a message. nil is an empty one.")
		g.P("func ", name, "FromProto(p *", m.GoIdent, ") ", plain, " {")
		if slices.ContainsFunc(fields, field.isPointer) {
			g.P("if p == nil {")
			g.P("return ", plain, "{}")
			g.P("}")
		}
		g.P("return ", plain, "{")
		c.decodeSafe(fields)
		g.P("}")
		g.P("}")
		return
	}
	g.P("// ", name, "FromProto decodes and validates a message. nil is an empty one.")
	g.P("func ", name, "FromProto(p *", m.GoIdent, ") (x ", plain, ", err error) {")
	g.P("x = ", plain, "{")
	c.decodeSafe(fields)
	g.P("}")
	subject, arguments := c.subject(fields)
	for _, f := range fields {
		if !f.fails {
			continue
		}
		decode := []any{call(f.from), "(p.Get", f.GoName, "())"}
		if f.Desc.IsList() && !f.list {
			decode = []any{convert.Ident("TryList"), "(p.Get", f.GoName, "(), ", call(f.from), ")"}
		} else if f.Desc.IsMap() && !f.list {
			decode = []any{convert.Ident("TryMap"), "(p.Get", f.GoName, "(), ", call(f.from), ")"}
		}
		g.P(append(append([]any{"if x.", f.name, ", err = "}, decode...), "; err != nil {")...)
		g.P("return x, ", protogen.GoImportPath("fmt").Ident("Errorf"), `("`, subject, f.Desc.Name(), `: %w", `, arguments, "err)")
		g.P("}")
	}
	g.P("return x, nil")
	g.P("}")
}

// identifiers are the fields that say what a message is about.
var identifiers = []string{"id", "framework_id", "agent_id", "role"}

// subject returns a format and its arguments, with which an error names a message's identifiers. Only the contracts with
// handwritten types need that, because one of their calls is about many agents and frameworks.
func (c *contract) subject(fields []field) (format, arguments string) {
	for _, f := range fields {
		if name := string(f.Desc.Name()); c.handwritten && slices.Contains(identifiers, name) {
			format += strings.TrimSuffix(name, "_id") + " %q: "
			arguments += "x." + f.name + ", "
		}
	}
	return format, arguments
}

// decodeSafe generates the fields that are always valid.
func (c *contract) decodeSafe(fields []field) {
	g := c.converters
	for _, f := range fields {
		switch {
		case f.fails:
		case f.isPointer():
			g.P(f.name, ": p.", f.GoName, ",")
		case f.from.GoName == "":
			g.P(f.name, ": p.Get", f.GoName, "(),")
		case f.Desc.IsList() && !f.list:
			g.P(f.name, ": ", convert.Ident("List"), "(p.Get", f.GoName, "(), ", call(f.from), "),")
		case f.Desc.HasOptionalKeyword():
			g.P(f.name, ": ", convert.Ident("FromOptional"), "(p.Get", f.GoName, "(), ", call(f.from), "),")
		default:
			g.P(f.name, ": ", call(f.from), "(p.Get", f.GoName, "()),")
		}
	}
}

// call returns a function's name for use in generated code. Those of the same package and conversions to built-in types
// have no import path.
func call(f protogen.GoIdent) any {
	if f.GoImportPath == "" {
		return f.GoName
	}
	return f
}
