// The application of `real_backends` for Go's net/http.
package main

import (
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"
)

func echo(response http.ResponseWriter, request *http.Request) {
	response.Header().Set("X-Method", request.Method)
	for _, name := range []string{"Content-Length", "Content-Encoding", "Expect"} {
		response.Header().Set("X-"+name, request.Header.Get(name))
	}
	response.Header().Set("X-Transfer-Encoding", strings.Join(request.TransferEncoding, ","))
	body, _ := io.ReadAll(request.Body)
	response.Write(body)
}

func early(response http.ResponseWriter, _ *http.Request) {
	response.WriteHeader(http.StatusRequestEntityTooLarge)
	io.WriteString(response, "too large")
}

func hang(response http.ResponseWriter, request *http.Request) {
	query := request.URL.Query()
	if query.Has("length") {
		response.Header().Set("Content-Length", query.Get("length"))
	}
	if sent, err := strconv.Atoi(query.Get("sent")); err == nil {
		io.WriteString(response, strings.Repeat("x", sent))
		response.(http.Flusher).Flush()
	}
	os.WriteFile("waiting-"+query.Get("id"), nil, 0o600)
	time.Sleep(time.Minute)
}

func main() {
	http.HandleFunc("/echo", echo)
	http.HandleFunc("/early", early)
	http.HandleFunc("/hang", hang)
	http.Handle("/", http.FileServer(http.Dir(".")))
	server := http.Server{Addr: "127.0.0.1:" + os.Args[1], IdleTimeout: time.Second}
	log.Fatal(server.ListenAndServe())
}
