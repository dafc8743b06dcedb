import { render } from "preact";
import { finishSingleSignOn } from "./api/session";
import "./styles/index.css";
import { App } from "./views/app";

const signInError = finishSingleSignOn();
render(<App signInError={signInError} />, document.body.appendChild(document.createElement("div")));
