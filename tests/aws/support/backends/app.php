<?php
// The application of `real_backends` for Apache, which serves `file` itself.
switch (parse_url($_SERVER["REQUEST_URI"], PHP_URL_PATH)) {
    case "/echo":
        $headers = array_change_key_case(getallheaders());
        header("X-Method: " . $_SERVER["REQUEST_METHOD"]);
        foreach (["content-length", "content-encoding", "transfer-encoding", "expect"] as $name) {
            header("X-$name: " . ($headers[$name] ?? ""));
        }
        echo file_get_contents("php://input");
        break;
    case "/early":
        http_response_code(413);
        echo "too large";
        break;
    case "/hang":
        if (isset($_GET["length"])) {
            header("Content-Length: " . $_GET["length"]);
        }
        if (isset($_GET["sent"])) {
            echo str_repeat("x", (int) $_GET["sent"]);
            flush();
        }
        touch("waiting-" . (int) $_GET["id"]);
        sleep(60);
}
