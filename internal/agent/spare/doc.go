// Package spare replaces a permanently lost master with a spare machine.
//
// On each master, Missing measures how long the other masters have been unreachable. On the spare,
// Standby asks them, and runs hactl join once every condition in vacancy.go holds.
package spare
