package main

import "google.golang.org/protobuf/compiler/protogen"

// oneof generates the converters of a message that consists of a oneof. Its Go type is an interface, and each field has a type
// with the field's name.
func (c *contract) oneof(m *protogen.Message, fields []field) {
	g, name, choice := c.converters, c.prefix(m), m.Oneofs[0].GoName
	plain := c.plain.Ident(typeName(m))
	g.P()
	g.P("// ", name, "ToProto encodes a value of the type ", typeName(m), ". It panics if the type isn't one of the contract's.")
	g.P("func ", name, "ToProto(x ", plain, ") *", m.GoIdent, " {")
	g.P("switch x := x.(type) {")
	for _, f := range fields {
		g.P("case ", c.plain.Ident(f.name), ":")
		g.P("return &", m.GoIdent, "{", choice, ": &", f.GoIdent, "{", f.GoName, ": ", call(f.to), "(x)}}")
	}
	g.P("}")
	g.P("panic(", protogen.GoImportPath("fmt").Ident("Sprintf"), `("unknown `, m.Oneofs[0].Desc.Name(), ` type %T", x))`)
	g.P("}")
	g.P()
	g.P("// ", name, "FromProto decodes and validates a message. It returns nil if this version doesn't know the message's kind.")
	g.P("func ", name, "FromProto(p *", m.GoIdent, ") (", plain, ", error) {")
	g.P("switch p := p.Get", choice, "().(type) {")
	for _, f := range fields {
		noError := ", nil"
		if f.fails {
			noError = ""
		}
		g.P("case *", f.GoIdent, ":")
		g.P("return ", call(f.from), "(p.", f.GoName, ")", noError)
	}
	g.P("}")
	g.P("return nil, nil")
	g.P("}")
}
