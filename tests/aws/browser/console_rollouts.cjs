// The console scenario of test_rollouts.py.
const { run, settings } = require("./browser.cjs");
const { ConsolePage } = require("./console_page.cjs");

const stage = `apis/${settings.api}/stages/prod`;

async function start(ui) {
  await ui.open(`apis/${settings.api}/deploy?stage=prod`);
  await ui.fill({ "Roll out in steps": true, "Seconds per step": "600" });
  await ui.check("rollout-start");
  await ui.submit("Deploy", {}, "Started a rollout on prod");
  await ui.see("1 of 2 (40%, 60%)");
}

run(async (page) => {
  const ui = await ConsolePage.from(page);
  await ui.open(stage, "Settings");
  await ui.submit("Save", { "Set defaults for rollouts": true, "Steps in percent": "40, 60", "Further p99 margin in ms": "5000" }, "Saved");

  await start(ui);
  await ui.check("rollout-running");
  for (const [button, message] of [["Pause", "Rollout paused"], ["Resume", "Rollout resumed"], ["Abort", "Rollout aborted"]]) {
    await ui.act(button);
    await ui.confirmed(message);
  }
  await start(ui);
  await ui.act("Promote");
  await ui.confirmed("Canary promoted");

  // The page must show the leader's decision without a reload.
  await ui.open(`apis/${settings.api}/deploy?stage=prod`);
  await ui.press("Add variable");
  await ui.page.getByPlaceholder("Name", { exact: true }).fill("v");
  await ui.page.getByPlaceholder("Value", { exact: true }).fill("bad");
  await ui.submit("Deploy", { "Roll out in steps": true }, "Started a rollout on prod");
  await ui.field("Figures of the last decision").getByRole("row", { name: /^Canary .* 100/ }).waitFor();
  await ui.see("The canary's 5xx rate is higher than the baseline's");
  await ui.check("rollout-rolled-back");
});
