package world

// The code in history*.go records client requests and responses for the checker.
