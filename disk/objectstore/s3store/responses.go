package s3store

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
)

const (
	encryptionHeader = "X-Amz-Server-Side-Encryption"
	sniffBytes       = 512
)

// inspector checks what minio-go does not check or report in successful responses.
type inspector struct {
	next      http.RoundTripper
	versioned atomic.Bool // a DELETE created a delete marker
}

// RoundTrip implements http.RoundTripper.
func (t *inspector) RoundTrip(req *http.Request) (*http.Response, error) {
	res, err := t.next.RoundTrip(req)
	if err != nil || res.StatusCode/100 != 2 {
		return res, err
	}
	switch {
	case res.StatusCode == http.StatusOK && isWebPage(res): // it would pass for an empty listing, or an object
		err = fmt.Errorf("the web page from %s is not an S3 response", req.URL.Host)
	case req.Header.Get(encryptionHeader) != "" && res.Header.Get(encryptionHeader) == "":
		err = misconfigured("the server did not confirm that it encrypts the object; remove ?sse=")
	case res.Header.Get("X-Amz-Delete-Marker") == "true":
		t.versioned.Store(true)
	}
	if err != nil {
		_ = res.Body.Close()
		return nil, err
	}
	// minio-go fails without a valid time, which some servers omit and Tapedeck does not use.
	res.Header.Set("Last-Modified", "Thu, 01 Jan 1970 00:00:00 GMT")
	return res, nil
}

// isWebPage also looks at the body, because some servers label every response as HTML.
func isWebPage(res *http.Response) bool {
	if !strings.HasPrefix(res.Header.Get("Content-Type"), "text/html") {
		return false
	}
	body := bufio.NewReaderSize(res.Body, sniffBytes)
	start, _ := body.Peek(sniffBytes) // a broken connection fails again at the next read
	res.Body = struct {
		io.Reader
		io.Closer
	}{body, res.Body}
	return strings.HasPrefix(http.DetectContentType(start), "text/html")
}
