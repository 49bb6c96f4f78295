"use strict";
// Polls for the rollout and passes it to `page.js`. Only a live page includes this file; other pages fetch nothing.
(() => {
  const send = (type, detail) => dispatchEvent(new CustomEvent(type, { detail }));
  async function look() {
    try {
      const answer = await fetch("data");
      if (answer.ok) send("rollout", await answer.json());
      else send("not-read", `update failed: ${await answer.text()}`);
    } catch (error) {
      send(
        "not-read",
        error instanceof TypeError ? "no longer live: the command has ended" : `update failed: ${error.message}`,
      );
    }
    again();
  }
  const again = () => setTimeout(look, document.documentElement.dataset.live * 1000);
  if ("loading" in document.documentElement.dataset) look();
  else again();
})();
