// Package policyschema has the JSON schemas of a policy's input and of the shipped policies' data.json. `make reference` writes
// them to configs/schemas, and authorizer-opa checks policies against them. It imports only the SDK.
package policyschema

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
)

// The values of Schema.Type.
const (
	String  = "string"
	Number  = "number"
	Boolean = "boolean"
	Array   = "array"
	Object  = "object"
)

const draft = "http://json-schema.org/draft-07/schema#"

// Schema is the part of JSON Schema that Mezzo uses.
type Schema struct {
	Draft       string `json:"$schema,omitempty"`
	Title       string `json:"title,omitempty"`
	Description string `json:"description,omitempty"`
	Type        string `json:"type,omitempty"`
	// Enum lists a string's only valid values. If other values are valid too, Examples lists the well-known values instead.
	Enum     []string `json:"enum,omitempty"`
	Examples []string `json:"examples,omitempty"`
	Items    *Schema  `json:"items,omitempty"`
	Required []string `json:"required,omitempty"`
	// Properties are an object's fixed fields.
	Properties map[string]*Schema `json:"properties,omitempty"`
	// Additional is false if there are no other fields, a *Schema for the values of a map, or nil if anything goes.
	Additional any `json:"additionalProperties,omitempty"`
	// Keys describes the keys of a map.
	Keys  *Schema   `json:"propertyNames,omitempty"`
	OneOf []*Schema `json:"oneOf,omitempty"`
}

// Elements returns the schema of a list's items or a map's values, or nil.
func (s *Schema) Elements() *Schema {
	if values, ok := s.Additional.(*Schema); ok {
		return values
	}
	return s.Items
}

// Names returns the names of the properties, sorted.
func (s *Schema) Names() []string { return slices.Sorted(maps.Keys(s.Properties)) }

// JSON returns the schema as the content of a file.
func (s *Schema) JSON() []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	_ = e.Encode(s) // can't fail: a schema holds only strings and booleans
	return b.Bytes()
}

func text(doc string) *Schema { return &Schema{Type: String, Description: doc} }

func flag(doc string) *Schema { return &Schema{Type: Boolean, Description: doc} }

func list(doc string, enum ...string) *Schema {
	return &Schema{Type: Array, Description: doc, Items: &Schema{Type: String, Enum: enum}}
}
