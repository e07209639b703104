// Package display prepares text for people: it shortens long texts and lists, suggests the name that someone has misspelled, and prints JSON
// that is safe for a terminal. It imports no other package of Mezzo.
package display
