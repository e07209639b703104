// Package runstore stores what must survive the agent's process, but not a reboot: one value for each key, in files
// that only grow at the end.
//
// Append makes a single write and returns when the kernel has the data, so kill -9 of the agent loses nothing. It
// doesn't sync, so a launch doesn't wait for the disk; a goroutine syncs in the background. After a reboot, which the
// boot id reveals, the last records may be missing, and unreadable ones are skipped.
//
// The folder contains at most one snapshot and the logs after it:
//
//	000007.snapshot   the value of every key when log 8 was started
//	000008.log        the operations since then
//
// The log reserves disk space, so it can grow for a while after others have filled the disk. When the reserve is used
// up, or Open can't create a log, the store continues in a spare folder, and moves back as soon as it can. The files on the full disk
// stay, so after a reboot the values are those from before the move. If both folders are full, Append returns ErrFull.
//
// Each file has a header and then frames. A frame has a length, a CRC-32C of the length, a CRC-32C of the payload, and
// the payload: a batch of operations, which is valid as a whole or not at all. If the end of a log is cut off,
// everything before it is still valid. When the logs have become much larger than the current values, the store starts
// a new log, and writes a snapshot of the values in the background. The snapshot gets its final name once it's synced.
// The store keeps the values in memory, except for the records of containers, which it reads from the snapshot.
//
// The package imports the standard library and package record.
package runstore
