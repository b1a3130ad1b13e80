package callnet

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// This file turns HTTP/1.1 connections into plain ones, for protocols that share a
// node's only listener with its calls.

// WantsUpgrade says whether a request asks for protocol. If not it is answered: who may ask here
// is said in words.
func WantsUpgrade(w http.ResponseWriter, req *http.Request, protocol, who string) bool {
	if req.ProtoMajor == 1 && req.Header.Get("Upgrade") == protocol {
		return true
	}
	w.Header().Set("Upgrade", protocol)
	http.Error(w, fmt.Sprintf("this endpoint is for %s and requires an upgrade to %s",
		who, protocol), http.StatusUpgradeRequired)
	return false
}

// AcceptUpgrade takes a request's connection, which has no deadlines then, and tells who asked.
// After an error it is closed, or was never taken and the request is answered.
func AcceptUpgrade(w http.ResponseWriter, protocol string) (net.Conn, error) {
	conn, early, err := http.NewResponseController(w).Hijack()
	if err != nil {
		http.Error(w, "the connection cannot be upgraded", http.StatusUpgradeRequired)
		return nil, err
	}
	// A server can wrap its connections for HTTP. The wrapper would hide the socket's vectored writes.
	if wrapper, ok := conn.(interface{ Upgraded() net.Conn }); ok {
		conn = wrapper.Upgraded()
	}
	err = conn.SetDeadline(time.Time{})
	if err == nil && early.Reader.Buffered() > 0 { // it would be lost with the server's reader
		err = errors.New("the client sent data before the upgrade completed")
	}
	if err == nil {
		_, err = io.WriteString(conn,
			"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+protocol+"\r\n\r\n")
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// AskUpgrade asks the other side for protocol, with further headers, and reads the answer from r,
// where everything else comes, too. Its status says whether the connection is upgraded.
func AskUpgrade(conn net.Conn, r *bufio.Reader, url, protocol string, header http.Header) (*http.Response, error) {
	req, err := http.NewRequest(http.MethodGet, url, http.NoBody)
	if err != nil {
		return nil, err
	}
	for name, values := range header {
		req.Header[name] = values
	}
	req.Header.Set("Connection", "Upgrade")
	req.Header.Set("Upgrade", protocol)
	if err := req.Write(conn); err != nil {
		return nil, err
	}
	return http.ReadResponse(r, req)
}
