// Package jni exports the native methods of Mesos's Java classes. It converts between Java's objects and Go's values, and leaves
// everything else to the packages driver and state. docs/reference/compatibility.md lists the entry points.
//
// While a Java exception is pending, almost no JNI function may be called. So the methods of env panic, and each entry point
// defers env.catch, which returns to Java with the exception.
package jni

// #include "table.h"
import "C"

import (
	"runtime"
	"strings"
	"sync"
	"unsafe"
)

// env is the JNIEnv of the current thread.
type env uintptr

// value is a reference to an object, a number or a boolean. It has the layout of a jvalue on 64-bit little-endian machines.
type value uintptr

const (
	null       value = 0
	jniVersion       = 0x10006
	mesosPath        = "org/apache/mesos/"
	stringType       = "Ljava/lang/String;"
)

// jvm is the virtual machine that has loaded the library. A process has only one, and only one class loader can load a library.
var jvm struct {
	ref     C.ref
	loader  value
	classes sync.Map // global references, by name
}

// JNI_OnLoad tells Mesos's classes that the library is loaded, and notes their loader. Threads that Java didn't start
// would only search the class path.
//
//export JNI_OnLoad
func JNI_OnLoad(vm, _ uintptr) int32 {
	var current C.ref
	jvm.ref = C.ref(vm)
	if C.GetEnv(jvm.ref, &current, jniVersion) != 0 {
		return -1
	}
	e := env(current)
	defer e.catch()
	class := e.class(mesosPath + "MesosNativeLibrary")
	loaded := e.checked(C.GetStaticFieldID(current, C.ref(class), cString("loaded"), cString("Z")))
	C.SetStaticBooleanField(current, C.ref(class), C.ref(loaded), 1)
	loader := e.call(class, "getClassLoader", "()Ljava/lang/ClassLoader;")
	jvm.loader = value(C.NewGlobalRef(current, C.ref(loader)))
	return jniVersion
}

// attached makes the current thread a Java thread while do runs. If do throws, it prints the exception and returns false.
//
// The thread isn't a daemon, because threads that a callback starts would inherit that. So it can't stay attached: the JVM would
// never exit.
func attached(do func(env)) (ok bool) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var current C.ref
	if C.AttachCurrentThread(jvm.ref, &current, nil) != 0 {
		return false
	}
	defer C.DetachCurrentThread(jvm.ref)
	defer C.ExceptionDescribe(current)
	e := env(current)
	defer e.catch()
	e.call(e.static("java/lang/Thread", "currentThread", "()Ljava/lang/Thread;"), "setContextClassLoader", "(Ljava/lang/ClassLoader;)V", jvm.loader)
	do(e)
	return true
}

// pending is the panic that says that a Java exception is pending.
type pending struct{}

func (env) catch() {
	if p := recover(); p != nil && p != (pending{}) {
		panic(p)
	}
}

// checked returns the result of a JNI function, unless the function has thrown an exception.
func (e env) checked(result C.ref) value {
	if C.ExceptionCheck(C.ref(e)) != 0 {
		panic(pending{})
	}
	return value(result)
}

// throw doesn't return.
func (e env) throw(class, message string) {
	C.Throw(C.ref(e), C.ref(e.construct(class, "("+stringType+")V", e.newString(message))))
	panic(pending{})
}

// reject throws IllegalArgumentException if there is an error.
func (e env) reject(err error) {
	if err != nil {
		e.throw("java/lang/IllegalArgumentException", err.Error())
	}
}

// notNull throws NullPointerException where the JVM would crash.
func (e env) notNull(object value) C.ref {
	if object == null {
		e.throw("java/lang/NullPointerException", "null was passed to libmesos")
	}
	return C.ref(object)
}

func first[T any](s []T) unsafe.Pointer { return unsafe.Pointer(unsafe.SliceData(s)) }

func cString(s string) unsafe.Pointer { return first(append([]byte(s), 0)) }

func (e env) class(name string) value {
	if class, ok := jvm.classes.Load(name); ok {
		return class.(value)
	}
	var class value
	if jvm.loader != null && strings.HasPrefix(name, mesosPath) {
		class = e.call(jvm.loader, "loadClass", "("+stringType+")Ljava/lang/Class;", e.newString(strings.ReplaceAll(name, "/", ".")))
	} else {
		class = e.checked(C.FindClass(C.ref(e), cString(name)))
	}
	class = value(C.NewGlobalRef(C.ref(e), C.ref(class)))
	jvm.classes.Store(name, class)
	return class
}

func (e env) isA(object value, class string) bool {
	return C.IsInstanceOf(C.ref(e), e.notNull(object), C.ref(e.class(class))) != 0
}

func (e env) method(class C.ref, name, signature string) C.ref {
	return C.ref(e.checked(C.GetMethodID(C.ref(e), class, cString(name), cString(signature))))
}

func (e env) construct(class, signature string, args ...value) value {
	c := C.ref(e.class(class))
	return e.checked(C.NewObjectA(C.ref(e), c, e.method(c, "<init>", signature), first(args)))
}

// call calls a method that returns nothing, a boolean, a long or an object.
func (e env) call(object value, name, signature string, args ...value) value {
	class := C.GetObjectClass(C.ref(e), e.notNull(object))
	method := e.method(class, name, signature)
	C.DeleteLocalRef(C.ref(e), class)
	switch _, result, _ := strings.Cut(signature, ")"); result {
	case "V":
		C.CallVoidMethodA(C.ref(e), C.ref(object), method, first(args))
		return e.checked(0)
	case "Z":
		return e.checked(C.ref(C.CallBooleanMethodA(C.ref(e), C.ref(object), method, first(args))))
	case "J":
		return e.checked(C.ref(C.CallLongMethodA(C.ref(e), C.ref(object), method, first(args))))
	default:
		return e.checked(C.CallObjectMethodA(C.ref(e), C.ref(object), method, first(args)))
	}
}

// static calls a static method that returns a boolean or an object.
func (e env) static(class, name, signature string, args ...value) value {
	c := C.ref(e.class(class))
	method := C.ref(e.checked(C.GetStaticMethodID(C.ref(e), c, cString(name), cString(signature))))
	if strings.HasSuffix(signature, ")Z") {
		return e.checked(C.ref(C.CallStaticBooleanMethodA(C.ref(e), c, method, first(args))))
	}
	return e.checked(C.CallStaticObjectMethodA(C.ref(e), c, method, first(args)))
}

// field returns a field that one of Mesos's classes declares: a boolean, a long or an object. Older jars lack some fields.
func (e env) field(object value, class, name, signature string, missing value) value {
	o := e.notNull(object)
	switch id := C.GetFieldID(C.ref(e), C.ref(e.class(class)), cString(name), cString(signature)); {
	case id == 0:
		C.ExceptionClear(C.ref(e))
		return missing
	case signature == "Z":
		return value(C.GetBooleanField(C.ref(e), o, id))
	case signature == "J":
		return value(C.GetLongField(C.ref(e), o, id))
	default:
		return value(C.GetObjectField(C.ref(e), o, id))
	}
}

func (e env) setLong(object value, class, name string, n int64) {
	id := e.checked(C.GetFieldID(C.ref(e), C.ref(e.class(class)), cString(name), cString("J")))
	C.SetLongField(C.ref(e), C.ref(object), C.ref(id), C.int64_t(n))
}

// scoped frees the references that do creates.
func (e env) scoped(do func()) {
	e.checked(C.ref(C.PushLocalFrame(C.ref(e), 16)))
	defer C.PopLocalFrame(C.ref(e), 0)
	do()
}
