// The server's recorded answers. They are stored as compressed JSON: {lines, answers}. Each answer
// is [status, ...indices into `lines`], because most lines occur in many answers.
const bytes = Uint8Array.from(atob(document.querySelector('#answers').text), (c) =>
  c.charCodeAt(0),
);
const stored = new Response(
  new Blob([bytes]).stream().pipeThrough(new DecompressionStream('gzip')),
).json();

/// Returns {status, text} for a URL of the API, or null if it was not recorded.
export async function findAnswer(url) {
  const { lines, answers } = await stored;
  if (!Object.hasOwn(answers, url)) return null;
  const [status, ...indices] = answers[url];
  return { status, text: indices.map((index) => `${lines[index]}\n`).join('') };
}
