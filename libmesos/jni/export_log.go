//nolint:revive // the JVM dictates these names; each function implements the Java method that it's named after
package jni

import "C"

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/mezzo-cluster/mezzo/libmesos/driver"
	"github.com/mezzo-cluster/mezzo/libmesos/state"
)

const (
	logClass      = mesosPath + "Log"
	positionClass = logClass + "$Position"
	readFailure   = logClass + "$OperationFailedException"
	writeFailure  = logClass + "$WriterFailedException"

	forever time.Duration = math.MaxInt64
)

var (
	logs    = &peers[state.Log]{class: logClass, field: "__log"}
	readers = &peers[state.Log]{class: logClass + "$Reader", field: "__reader"}
	writers = &peers[election]{class: logClass + "$Writer", field: "__writer"}
)

// election holds the outcome of Log.Writer's constructor. As in Mesos, a failed election is reported later, by the writer's methods.
type election struct {
	writer *state.Writer
	err    error
}

// within runs the given function with a timeout. It returns on time even if the function is still waiting for ZooKeeper.
func within[T any](timeout time.Duration, do func(context.Context) (T, error)) (result T, timedOut bool, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var outcome struct {
		result T
		err    error
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		outcome.result, outcome.err = do(ctx)
	}()
	select {
	case <-done:
		if outcome.err == nil || ctx.Err() == nil {
			return outcome.result, false, outcome.err
		}
	case <-ctx.Done():
	}
	return result, true, fmt.Errorf("ZooKeeper hasn't answered within %v", timeout)
}

// await is like within, but throws Java exceptions: TimeoutException for a timeout, and the given class for any other error.
func await[T any](e env, timeout time.Duration, failure string, do func(context.Context) (T, error)) T {
	result, timedOut, err := within(timeout, do)
	if timedOut {
		e.throw("java/util/concurrent/TimeoutException", err.Error())
	} else if err != nil {
		e.throw(failure, err.Error())
	}
	return result
}

func (e env) position(object value) uint64 {
	return uint64(e.field(object, positionClass, "value", "J", 0))
}

func (e env) newPosition(p uint64) value { return e.construct(positionClass, "(J)V", value(p)) }

func (e env) openLog(folder value, c state.ZooKeeper) *state.Log {
	log, err := state.OpenLog(c, e.string(folder), driver.Logger())
	e.reject(err)
	return log
}

func (e env) write(this value, timeout time.Duration, do func(context.Context, *state.Writer) (uint64, error)) value {
	elected := writers.of(e, this)
	if elected.err != nil {
		e.throw(writeFailure, "this writer wasn't elected: "+elected.err.Error())
	}
	return e.newPosition(await(e, timeout, writeFailure, func(ctx context.Context) (uint64, error) { return do(ctx, elected.writer) }))
}

//export Java_org_apache_mesos_Log_initialize__ILjava_lang_String_2Ljava_util_Set_2
func Java_org_apache_mesos_Log_initialize__ILjava_lang_String_2Ljava_util_Set_2(e env, _ value) {
	defer e.catch()
	e.throw("java/lang/UnsupportedOperationException", "Mezzo keeps the replicated log in ZooKeeper; use a constructor that names its servers")
}

//export Java_org_apache_mesos_Log_initialize__ILjava_lang_String_2Ljava_lang_String_2JLjava_util_concurrent_TimeUnit_2Ljava_lang_String_2
func Java_org_apache_mesos_Log_initialize__ILjava_lang_String_2Ljava_lang_String_2JLjava_util_concurrent_TimeUnit_2Ljava_lang_String_2(e env, this value, _ int32, folder, servers value, timeout int64, unit, node value) {
	defer e.catch()
	logs.set(e, this, e.openLog(folder, e.zooKeeper(servers, timeout, unit, node, null, null)))
}

//export Java_org_apache_mesos_Log_initialize__ILjava_lang_String_2Ljava_lang_String_2JLjava_util_concurrent_TimeUnit_2Ljava_lang_String_2Ljava_lang_String_2_3B
func Java_org_apache_mesos_Log_initialize__ILjava_lang_String_2Ljava_lang_String_2JLjava_util_concurrent_TimeUnit_2Ljava_lang_String_2Ljava_lang_String_2_3B(e env, this value, _ int32, folder, servers value, timeout int64, unit, node, scheme, credentials value) {
	defer e.catch()
	if credentials == null {
		scheme = null
	}
	logs.set(e, this, e.openLog(folder, e.zooKeeper(servers, timeout, unit, node, scheme, credentials)))
}

//export Java_org_apache_mesos_Log_finalize
func Java_org_apache_mesos_Log_finalize(e env, this value) {
	logs.finalize(e, this, (*state.Log).Close)
}

//export Java_org_apache_mesos_Log_00024Reader_initialize
func Java_org_apache_mesos_Log_00024Reader_initialize(e env, this, log value) {
	defer e.catch()
	readers.set(e, this, logs.of(e, log))
}

//export Java_org_apache_mesos_Log_00024Reader_read
func Java_org_apache_mesos_Log_00024Reader_read(e env, this, from, to value, timeout int64, unit value) value {
	defer e.catch()
	log, begin, end := readers.of(e, this), e.position(from), e.position(to)
	entries := await(e, e.duration(timeout, unit), readFailure, func(ctx context.Context) ([]state.Entry, error) { return log.Read(ctx, begin, end) })
	return newList(e, entries, func(entry state.Entry) value {
		return e.construct(logClass+"$Entry", "(L"+positionClass+";[B)V", e.newPosition(entry.Position), e.newBytes(entry.Data))
	})
}

//export Java_org_apache_mesos_Log_00024Reader_beginning
func Java_org_apache_mesos_Log_00024Reader_beginning(e env, this value) value {
	defer e.catch()
	return e.newPosition(await(e, forever, "java/lang/IllegalStateException", readers.of(e, this).Bounds).Begin)
}

//export Java_org_apache_mesos_Log_00024Reader_ending
func Java_org_apache_mesos_Log_00024Reader_ending(e env, this value) value {
	defer e.catch()
	return e.newPosition(await(e, forever, "java/lang/IllegalStateException", readers.of(e, this).Bounds).End)
}

//export Java_org_apache_mesos_Log_00024Reader_catchup
func Java_org_apache_mesos_Log_00024Reader_catchup(e env, this value, timeout int64, unit value) value {
	defer e.catch()
	return e.newPosition(await(e, e.duration(timeout, unit), readFailure, readers.of(e, this).Bounds).End)
}

//export Java_org_apache_mesos_Log_00024Reader_finalize
func Java_org_apache_mesos_Log_00024Reader_finalize(e env, this value) {
	readers.finalize(e, this, func(*state.Log) {})
}

//export Java_org_apache_mesos_Log_00024Writer_initialize
func Java_org_apache_mesos_Log_00024Writer_initialize(e env, this, log value, timeout int64, unit value, retries int32) {
	defer e.catch()
	attempts := time.Duration(max(retries, 1)) // instead of retrying, make one attempt with a longer timeout
	writer, _, err := within(min(e.duration(timeout, unit), forever/attempts)*attempts, logs.of(e, log).Elect)
	writers.set(e, this, &election{writer, err})
}

//export Java_org_apache_mesos_Log_00024Writer_append
func Java_org_apache_mesos_Log_00024Writer_append(e env, this, array value, timeout int64, unit value) value {
	defer e.catch()
	data := e.bytes(array)
	return e.write(this, e.duration(timeout, unit), func(ctx context.Context, w *state.Writer) (uint64, error) { return w.Append(ctx, data) })
}

//export Java_org_apache_mesos_Log_00024Writer_truncate
func Java_org_apache_mesos_Log_00024Writer_truncate(e env, this, position value, timeout int64, unit value) value {
	defer e.catch()
	to := e.position(position)
	return e.write(this, e.duration(timeout, unit), func(ctx context.Context, w *state.Writer) (uint64, error) { return w.Truncate(ctx, to) })
}

//export Java_org_apache_mesos_Log_00024Writer_finalize
func Java_org_apache_mesos_Log_00024Writer_finalize(e env, this value) {
	writers.finalize(e, this, func(*election) {})
}

//export Java_org_apache_mesos_state_LogState_initialize
func Java_org_apache_mesos_state_LogState_initialize(e env, this, servers value, timeout int64, unit, node value, _ int64, folder value) {
	defer e.catch()
	stores.set(e, this, &store{state: state.NewLogState(e.openLog(folder, e.zooKeeper(servers, timeout, unit, node, null, null)))})
}

//export Java_org_apache_mesos_state_LogState_finalize
func Java_org_apache_mesos_state_LogState_finalize(e env, this value) {
	stores.finalize(e, this, (*store).close)
}
