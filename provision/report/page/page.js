"use strict";
const query = (selector, root = document) => root.querySelector(selector);
const all = (selector, root = document) => [...root.querySelectorAll(selector)];

// Search: hide what does not contain the text.
const search = query(".search"), input = query("input", search), matches = query("#matches");
const items = all(".item").map(element => [element, element.textContent.toLowerCase()]);
const sections = all("section").filter(section => query(".item", section));
const opened = all("details[open]");
search.hidden = false;
if (matchMedia("(hover: hover)").matches) input.placeholder = "Search (press /)";

input.addEventListener("input", () => {
  const text = input.value.trim().toLowerCase();
  let count = 0;
  for (const [element, content] of items) {
    element.hidden = !content.includes(text);
    count += !element.hidden;
  }
  for (const details of all("details")) {
    const inside = details.matches(".item")
      ? !details.hidden && !query("summary", details).textContent.toLowerCase().includes(text)
      : query(".item:not([hidden])", details);
    details.open = opened.includes(details) || !!(text && inside);
  }
  for (const section of sections) section.hidden = !query(".item:not([hidden])", section);
  for (const bar of all("i[data-task]")) bar.classList.toggle("other", taskOf(bar).hidden);
  matches.hidden = !text;
  matches.textContent = `${count} of ${items.length} entries contain "${input.value.trim()}"`;
});
document.addEventListener("keydown", event => {
  if (event.key === "/" && event.target !== input) {
    event.preventDefault();
    input.focus();
  } else if (event.key === "Escape") {
    hideTip();
    if (event.target === input) {
      input.value = "";
      input.dispatchEvent(new Event("input"));
    }
  }
});

// Timeline: zoom, and describe the bar under the pointer or chosen with the arrow keys.
const scroll = query(".scroll"), tip = query("#tip");
const number = (element, name) => parseFloat(element.style.getPropertyValue(name));
const taskOf = bar => document.getElementById("task-" + bar.dataset.task);
const seconds = value => `${value.toFixed(value < 10 ? 2 : 1)} s`;
let zoom = 1, selected = null;

function drawAxis() {
  const track = query(".axis .track"), span = number(scroll, "--span");
  const least = span * 70 / track.clientWidth, power = 10 ** Math.floor(Math.log10(least));
  const step = [1, 2, 5, 10].map(factor => factor * power).find(size => size >= least);
  track.replaceChildren();
  for (let at = 0; at < span * 0.97; at += step) {
    const mark = document.createElement("span");
    mark.style.left = `${100 * at / span}%`;
    mark.textContent = `${+at.toPrecision(6)} s`;
    track.append(mark);
  }
}

function zoomTo(wanted, x) {
  const track = query(".axis .track"), before = track.getBoundingClientRect();
  const share = (x - before.left) / before.width;
  zoom = Math.min(200, Math.max(1, wanted));
  query(".lanes").style.setProperty("--zoom", zoom);
  const after = track.getBoundingClientRect();
  scroll.scrollLeft += after.left + share * after.width - x;
  drawAxis();
}

function showTip(bar) {
  hideTip();
  selected = bar;
  bar.classList.add("selected");
  const task = bar.dataset.task && query(".path", taskOf(bar)).textContent;
  const status = bar.classList[0] === "phase" ? "" : `${bar.classList[0]}, `;
  tip.textContent = `${task || bar.textContent}\n${query(".name", bar.closest(".lane")).textContent}: `
    + `${status}${seconds(number(bar, "--d"))}, from ${seconds(number(bar, "--s"))}`;
  tip.hidden = false;
  const place = bar.getBoundingClientRect(), room = innerWidth - tip.offsetWidth - 8;
  tip.style.left = `${Math.max(8, Math.min(place.left, room))}px`;
  tip.style.top = `${place.top > tip.offsetHeight + 12 ? place.top - tip.offsetHeight - 6 : place.bottom + 6}px`;
}

function hideTip() {
  if (!selected) return;
  selected.classList.remove("selected");
  selected = null;
  tip.hidden = true;
}

function openTask(bar) {
  const task = bar.dataset.task && taskOf(bar);
  if (!task) return;
  for (let details = task; details; details = details.parentElement.closest("details")) details.open = true;
  hideTip();
  query("summary", task).focus();
}

if (scroll) {
  query(".tools").hidden = false;
  drawAxis();
  addEventListener("resize", drawAxis);
  const middle = () => scroll.getBoundingClientRect().left + scroll.clientWidth / 2;
  for (const button of all("[data-zoom]")) {
    button.addEventListener("click", () => zoomTo(zoom * button.dataset.zoom, middle()));
  }
  scroll.addEventListener("wheel", event => {
    if (!event.ctrlKey) return;
    event.preventDefault();
    zoomTo(zoom * (event.deltaY < 0 ? 1.3 : 1 / 1.3), event.clientX);
  }, {passive: false});
  scroll.addEventListener("pointerover", event => {
    if (event.target.matches(".track i")) showTip(event.target);
    else hideTip();
  });
  scroll.addEventListener("pointerleave", event => {
    if (event.pointerType !== "touch") hideTip();
  });
  document.addEventListener("pointerdown", hideTip);
  scroll.addEventListener("click", event => {
    if (!event.target.matches(".track i")) return;
    if (event.pointerType === "touch") showTip(event.target);
    else openTask(event.target);
  });
  scroll.addEventListener("focusout", hideTip);
  scroll.addEventListener("keydown", event => {
    const bars = all("i", event.target);
    const index = bars.indexOf(selected), last = bars.length - 1;
    const next = {ArrowRight: index + 1, ArrowLeft: index - 1, Home: 0, End: last}[event.key];
    if (next !== undefined && last >= 0) {
      event.preventDefault();
      const bar = bars[Math.max(0, Math.min(next, last))];
      bar.scrollIntoView({block: "nearest", inline: "nearest"});
      showTip(bar);
    } else if (event.key === "Enter" && index >= 0) {
      event.preventDefault();
      openTask(selected);
    } else if (event.key === "+" || event.key === "-") {
      zoomTo(event.key === "+" ? zoom * 2 : zoom / 2, middle());
    }
  });
}
