package link

import (
	"reflect"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/document"
)

func TestMergeKeepsTheLastChange(t *testing.T) {
	t.Parallel()
	at := func(name string, version uint64) document.Document {
		return document.Document{Key: document.Key{Owner: "o", Name: name}, Version: version}
	}
	back, gone := at("back", 2), at("gone", 1)
	got := merge(
		document.Update{Put: []document.Document{at("kept", 1), at("changed", 1), gone}, Removed: []document.Key{back.Key}},
		document.Update{Put: []document.Document{at("changed", 2), back}, Removed: []document.Key{gone.Key}})
	want := document.Update{Put: []document.Document{at("kept", 1), at("changed", 2), back}, Removed: []document.Key{gone.Key}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := merge(got, document.Update{Complete: true}); !got.Complete || len(got.Put) > 0 {
		t.Errorf("after a complete update: %+v", got)
	}
}
