package main

import (
	"strings"

	"google.golang.org/protobuf/compiler/protogen"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// visibility says whether the converters of a message are exported.
type visibility int

const (
	private visibility = iota + 1
	public
)

// roots are the messages with handwritten types that get converters. The messages in them get private ones.
var roots = map[protoreflect.FullName]visibility{
	"mezzo.allocator.v1.Update":             public,
	"mezzo.allocator.v1.Share":              private,
	"mezzo.allocator.v1.UsageResponse":      public,
	"mezzo.authorizer.v1.Subject":           public,
	"mezzo.authorizer.v1.AuthorizeResponse": public,
	"mezzo.authorizer.v1.RevisionsResponse": public,
	"mezzo.document.v1.Document":            private,
	"mezzo.document.v1.Change":              private,
}

// renamed are the handwritten types and fields whose names don't follow from the contract.
var renamed = map[protoreflect.FullName]string{
	"mezzo.allocator.v1.AgentRemoved.agent_id":               "ID",
	"mezzo.allocator.v1.FrameworkCapabilities":               "Capabilities",
	"mezzo.allocator.v1.FrameworkCapabilities.gpu_resources": "GPUResources",
	"mezzo.allocator.v1.FrameworkRemoved.framework_id":       "ID",
	"mezzo.allocator.v1.Notice.task_ids":                     "Tasks",
	"mezzo.allocator.v1.Recovered.offered_nanoseconds":       "Offered",
	"mezzo.allocator.v1.UsageResponse":                       "Usage",
	"mezzo.authorizer.v1.AuthorizeResponse":                  "Answer",
	"mezzo.authorizer.v1.RevisionsResponse":                  "Revision",
	"mezzo.authorizer.v1.RevisionsResponse.revision":         "ID",
}

// special are the messages and fields with handwritten types that the rules don't cover, and the functions that convert them.
var special = map[protoreflect.FullName]value{
	"mezzo.allocator.v1.Agent.attributes":              pair(resourceconv, "Attributes").failing().whole(),
	"mezzo.allocator.v1.Agent.converting":              {to: local("convertingToProto"), from: resourceconv.Ident("FromProto"), fails: true},
	"mezzo.allocator.v1.AgentsExpected.count":          {to: local("uint32"), from: local("int")},
	"mezzo.allocator.v1.Constraint":                    pair("", "constraint").failing(),
	"mezzo.allocator.v1.Filter":                        pair("", "filter"),
	"mezzo.allocator.v1.Framework.borrowing":           pair("", "borrowing"),
	"mezzo.allocator.v1.MinAllocatable":                pair("", "minAllocatable").failing(),
	"mezzo.allocator.v1.Piece.count":                   {to: local("uint32"), from: local("atLeastOne")},
	"mezzo.allocator.v1.Quota.limits":                  pair(resourceconv, "Limits").failing().whole(),
	"mezzo.allocator.v1.QuotaChanged.quotas":           pair("", "quotas").failing().whole(),
	"mezzo.allocator.v1.Recovered.offered_nanoseconds": {to: local("int64"), from: protogen.GoImportPath("time").Ident("Duration")},
	"mezzo.allocator.v1.Unavailability":                pair("", "unavailability"),
	"mezzo.allocator.v1.Update.noticed":                pair("", "noticed").failing(),
	"mezzo.allocator.v1.WeightsChanged.weights":        {from: protogen.GoImportPath("maps").Ident("Clone")},
	"mezzo.document.v1.Change.audience":                pair("", "audience"),
	"mezzo.document.v1.Document.audience":              pair("", "audience"),
	"mezzo.resource.v1.Quantities":                     pair(resourceconv, "Quantities").failing(),
}

// local returns a function of the converters' own package, or a built-in type.
func local(name string) protogen.GoIdent { return protogen.GoIdent{GoName: name} }

// pair returns the value that the functions NAMEToProto and NAMEFromProto convert. An empty path is the converters' own package.
func pair(path protogen.GoImportPath, name string) value {
	return value{to: path.Ident(name + "ToProto"), from: path.Ident(name + "FromProto")}
}

func (v value) failing() value {
	v.fails = true
	return v
}

func (v value) whole() value {
	v.list = true
	return v
}

// reach adds a message and those in it to the set, unless they're special or belong to another contract.
func (c *contract) reach(set map[*protogen.Message]bool, m *protogen.Message) {
	if _, ok := special[m.Desc.FullName()]; ok || m.Desc.ParentFile() != c.Desc {
		return
	}
	set[m] = true
	for _, f := range m.Fields {
		if f.Message != nil {
			c.reach(set, f.Message)
		}
	}
}

// typeName returns the name of a message's Go type.
func typeName(m *protogen.Message) string {
	if name, ok := renamed[m.Desc.FullName()]; ok {
		return name
	}
	return m.GoIdent.GoName
}

// fieldName returns the name of a field in its Go type.
func (c *contract) fieldName(f *protogen.Field) string {
	if name, ok := renamed[f.Desc.FullName()]; ok {
		return name
	}
	if c.handwritten {
		return goName(strings.TrimSuffix(string(f.Desc.Name()), "_id"))
	}
	return goName(string(f.Desc.Name()))
}

// prefix returns what the names of a message's converters start with.
func (c *contract) prefix(m *protogen.Message) string {
	name := typeName(m)
	if c.handwritten && roots[m.Desc.FullName()] != public {
		return strings.ToLower(name[:1]) + name[1:]
	}
	return name
}
