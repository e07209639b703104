package jni

// #include "table.h"
import "C"

import (
	"time"
	"unicode/utf16"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/libmesos/driver"
	"github.com/mezzo-cluster/mezzo/libmesos/handle"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// peers holds the Go values that belong to the objects of a class. A field of each object has the number of its value.
type peers[T any] struct {
	class, field string
	handle.Table[T]
}

func (p *peers[T]) set(e env, object value, v *T) { e.setLong(object, p.class, p.field, p.Add(v)) }

func (p *peers[T]) number(e env, object value) int64 {
	return int64(e.field(object, p.class, p.field, "J", 0))
}

func (p *peers[T]) of(e env, object value) *T { return p.numbered(e, p.number(e, object)) }

func (p *peers[T]) numbered(e env, n int64) *T {
	v := p.Get(n)
	if v == nil {
		e.throw("java/lang/IllegalStateException", "this "+p.class+" was finalized, or libmesos didn't create it")
	}
	return v
}

// finalize forgets an object's value. The first time, it passes the value to release.
func (p *peers[T]) finalize(e env, object value, release func(*T)) {
	defer e.catch()
	if v := p.Remove(p.number(e, object)); v != nil {
		release(v)
	}
}

// newString uses UTF-16, because JNI's UTF-8 isn't the standard one.
func (e env) newString(s string) value {
	units := utf16.Encode([]rune(s))
	return e.checked(C.NewString(C.ref(e), first(units), C.int32_t(len(units))))
}

func (e env) string(object value) string {
	units := make([]uint16, C.GetStringLength(C.ref(e), e.notNull(object)))
	C.GetStringRegion(C.ref(e), C.ref(object), 0, C.int32_t(len(units)), first(units))
	return string(utf16.Decode(units))
}

func (e env) newBytes(data []byte) value {
	array := e.checked(C.NewByteArray(C.ref(e), C.int32_t(len(data))))
	C.SetByteArrayRegion(C.ref(e), C.ref(array), 0, C.int32_t(len(data)), first(data))
	return array
}

func (e env) bytes(array value) []byte {
	data := make([]byte, C.GetArrayLength(C.ref(e), e.notNull(array)))
	C.GetByteArrayRegion(C.ref(e), C.ref(array), 0, C.int32_t(len(data)), first(data))
	return data
}

func (e env) duration(amount int64, unit value) time.Duration {
	return time.Duration(e.call(unit, "toNanos", "(J)J", value(amount)))
}

func newList[T any](e env, items []T, convert func(T) value) value {
	list := e.construct("java/util/ArrayList", "()V")
	for _, item := range items {
		e.scoped(func() { e.call(list, "add", "(Ljava/lang/Object;)Z", convert(item)) })
	}
	return list
}

// argument encodes null, a message, a string, a byte array, or a collection of those.
func (e env) argument(object value) driver.Argument {
	if object == null {
		return nil
	}
	if !e.isA(object, "java/util/Collection") {
		return driver.Argument{e.encode(object)}
	}
	array := e.notNull(e.call(object, "toArray", "()[Ljava/lang/Object;"))
	items := make(driver.Argument, C.GetArrayLength(C.ref(e), array))
	for i := range items {
		e.scoped(func() { items[i] = e.encode(e.checked(C.GetObjectArrayElement(C.ref(e), array, C.int32_t(i)))) })
	}
	return items
}

// encode names no class of protobuf, because some jars have moved them to another package.
func (e env) encode(object value) []byte {
	switch {
	case e.isA(object, "java/lang/String"):
		return []byte(e.string(object))
	case e.isA(object, "[B"):
		return e.bytes(object)
	default:
		return e.bytes(e.call(object, "toByteArray", "()[B"))
	}
}

// export returns an argument of a callback, and its type in the method's signature.
func (e env) export(arg any) (v value, signature string) {
	switch arg := arg.(type) {
	case int32:
		return value(arg), "I"
	case string:
		return e.newString(arg), stringType
	case []byte:
		return e.newBytes(arg), "[B"
	case []*mesos.Offer:
		return newList(e, arg, func(o *mesos.Offer) value { return e.newMessage(o) }), "Ljava/util/List;"
	default:
		m := arg.(proto.Message)
		return e.newMessage(m), "L" + classOf(m) + ";"
	}
}

func classOf(m proto.Message) string {
	if _, ok := m.(*scheduler.Event); ok {
		return v1Path + "Protos$Event"
	}
	return mesosPath + "Protos$" + driver.OldName(m)
}

func (e env) newMessage(m proto.Message) value {
	encoded, err := proto.Marshal(m)
	e.reject(err)
	class := classOf(m)
	return e.static(class, "parseFrom", "([B)L"+class+";", e.newBytes(encoded))
}

func (e env) newStatus(s mesos.Status) value {
	const class = mesosPath + "Protos$Status"
	return e.static(class, "valueOf", "(I)L"+class+";", value(s))
}
