"use strict";

// What all parts of the page use. The member joins the scripts into one.

// Rows of a table. More would make the page slow, and nobody reads them.
const ROWS_MAX = 200;

const $ = (id) => document.getElementById(id);
const SVG = "http://www.w3.org/2000/svg";

// Names come from other machines: they are only ever set as text.
function node(name, attributes = {}, ...children) {
  const made = name.startsWith("svg:") ? document.createElementNS(SVG, name.slice(4)) : document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (value === null || value === undefined) continue;
    if (key.startsWith("on")) made.addEventListener(key.slice(2), value);
    else made.setAttribute(key, value);
  }
  made.append(...children.filter((child) => child !== null));
  return made;
}

function groupBy(items, keyOf) {
  const groups = new Map(items.map((item) => [keyOf(item), []]));
  items.forEach((item) => groups.get(keyOf(item)).push(item));
  return groups;
}

const count = (n, one) => `${n} ${one}${n === 1 ? "" : "s"}`;
const ms = (n) => (n >= 1000 ? `${(n / 1000).toFixed(1)} s` : `${n} ms`);
const percent = (share) => `${(share * 100).toFixed(1)} %`;
const clock = (at) => new Date(at).toLocaleTimeString([], { hourCycle: "h23" });
