// Fetches the page again every two seconds, and replaces the parts that have changed. A part with
// selected text is not replaced, so that a command can be copied.
"use strict";
const every = 2000;

function prepare(root) {
  for (const button of root.querySelectorAll(".next button")) {
    button.hidden = false;
    button.onclick = () => copy(button);
  }
  for (const motion of document.getAnimations()) motion.startTime = 0; // a new part continues where the old one was
}

async function copy(button) {
  const command = button.previousElementSibling;
  try {
    await navigator.clipboard.writeText(command.textContent);
    button.textContent = "copied";
  } catch { // the browser does not allow it
    getSelection().selectAllChildren(command);
    button.textContent = "press Ctrl-C";
  }
}

// A click in a lane tells what happened there: there is no pointer to hover with on a phone.
document.addEventListener("click", ({ target, clientX }) => {
  const lane = target.closest(".lane");
  if (!lane) return;
  const away = (part) => {
    const { left, right } = part.getBoundingClientRect();
    return part.matches("text") ? Math.abs((left + right) / 2 - clientX) : Math.max(left - clientX, clientX - right, 0);
  };
  const near = (what, most) => [...lane.querySelectorAll(what)].filter((part) => away(part) <= most).sort((a, b) => away(a) - away(b))[0];
  const part = near("text", 12) ?? near("rect, .dark", 4);
  document.querySelector(".told").textContent = part ? lane.dataset.master + "\n" + part.querySelector("title").textContent : "";
});

function busy(part) {
  const selection = getSelection();
  return !selection.isCollapsed && part.contains(selection.anchorNode);
}

function update(fresh) {
  document.title = fresh.title;
  for (const now of fresh.querySelectorAll("main > section, #asof")) {
    const old = document.getElementById(now.id);
    if (now.outerHTML === old.dataset.shown || busy(old)) continue;
    const focus = [...old.querySelectorAll("a, button, summary")].indexOf(document.activeElement);
    const open = [...old.querySelectorAll("details")].map((part) => part.open);
    const told = old.querySelector(".told")?.textContent;
    now.dataset.shown = now.outerHTML;
    old.replaceWith(now);
    prepare(now);
    now.querySelectorAll("details").forEach((part, i) => { part.open = open[i]; });
    if (told) now.querySelector(".told").textContent = told;
    if (focus >= 0) now.querySelectorAll("a, button, summary")[focus]?.focus();
  }
}

async function look() {
  const lost = document.getElementById("lost");
  let why = ""; // as the server says it
  try {
    const answer = await fetch(location.href, { signal: AbortSignal.timeout(10000) });
    if (!answer.ok) {
      why = (await answer.text()).trim();
      throw new Error(why);
    }
    update(new DOMParser().parseFromString(await answer.text(), "text/html"));
    lost.hidden = true;
  } catch {
    if (lost.hidden) lost.querySelector("time").textContent = document.getElementById("asof").textContent;
    lost.querySelector(".here").hidden = why !== "";
    if (lost.querySelector(".why").textContent !== why) lost.querySelector(".why").textContent = why;
    lost.hidden = false;
  }
  document.body.classList.toggle("stale", !lost.hidden);
  setTimeout(look, every);
}

for (const part of document.querySelectorAll("main > section, #asof")) part.dataset.shown = part.outerHTML;
prepare(document);
setTimeout(look, every);
