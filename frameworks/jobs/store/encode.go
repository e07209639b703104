package store

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
)

// encode passes a record's JSON to write, one job, instance, secret, note or period of usage at a time. Encoding it at once would take
// several times its size in memory.
func (r record) encode(write func([]byte)) error {
	e, teams := &encoder{write: write}, r.Teams
	r.Teams = nil
	e.open(r)
	e.text(`"teams":{`)
	for n, team := range slices.Sorted(maps.Keys(teams)) {
		rest := teams[team]
		rest.Jobs, rest.Instances, rest.Secrets, rest.Notes, rest.Homes, rest.Volumes, rest.Ledger = nil, nil, nil, nil, nil, nil, nil
		rest.Releases = nil
		e.item(n, team)
		e.text(":")
		e.open(rest)
		encodeMap(e, `"homes":`, teams[team].Homes)
		encodeMap(e, `"volumes":`, teams[team].Volumes)
		encodeMap(e, `"secrets":`, teams[team].Secrets)
		encodeMap(e, `"notes":`, teams[team].Notes)
		encodeList(e, `"jobs":`, teams[team].Jobs)
		encodeList(e, `,"instances":`, teams[team].Instances)
		if releases := teams[team].Releases; len(releases) > 0 {
			encodeList(e, `,"releases":`, releases)
		}
		if periods := teams[team].Ledger; len(periods) > 0 {
			encodeList(e, `,"ledger":`, periods)
		}
		e.text("}")
	}
	e.text("}}")
	return e.err
}

// encoder remembers the first error.
type encoder struct {
	write func([]byte)
	err   error
}

func (e *encoder) text(s string) { e.write([]byte(s)) }

// item writes value number n of a list.
func (e *encoder) item(n int, value any) {
	if n > 0 {
		e.text(",")
	}
	data, err := json.Marshal(value)
	e.err = cmp.Or(e.err, err)
	e.write(data)
}

// open writes an object without its closing brace, so that more fields can follow.
func (e *encoder) open(object any) {
	data, err := json.Marshal(object)
	if e.err = cmp.Or(e.err, err); len(data) <= len("{}") {
		e.text("{")
		return
	}
	data[len(data)-1] = ','
	e.write(data)
}

func encodeList[T any](e *encoder, before string, list []T) {
	e.text(before + "[")
	for n, value := range list {
		e.item(n, value)
	}
	e.text("]")
}

// encodeMap writes a field and a comma, unless the map is empty.
func encodeMap[T any](e *encoder, before string, all map[string]T) {
	if len(all) == 0 {
		return
	}
	e.text(before + "{")
	for n, name := range slices.Sorted(maps.Keys(all)) {
		e.item(n, name)
		e.text(":")
		e.item(0, all[name])
	}
	e.text("},")
}
