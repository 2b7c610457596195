//! Reads the sentences in which the process host says why a program did not start, or ended.

use crate::base::event::event_text::Lang;
use crate::trials::chaos::reach::NO_PEER_TRAFFIC;
use crate::trials::scenario::findings::MISSED;

/// The host speaks English, like all commands. Longer phrases come before their parts.
const FRENCH: &[(&str, &str)] = &[
    ("the program", "le programme"),
    ("The program", "Le programme"),
    ("program exited", "le programme exited"),
    ("program was killed", "le programme was killed"),
    ("exited with code", "s'est terminé avec le code"),
    ("was killed by", "a été tué par"),
    (", and printed nothing", ", sans rien afficher"),
    ("; its last lines:", " ; ses dernières lignes :"),
    ("cannot start", "impossible de lancer"),
    ("seems to ignore PORT", "semble ignorer PORT"),
    (
        "because it asked for a port that is taken",
        "car il a demandé un port déjà pris",
    ),
    ("did not listen on", "n'a pas écouté sur"),
    (
        ": it hangs, starts too slowly or ignores PORT",
        " : il est bloqué, démarre trop lentement ou ignore PORT",
    ),
    ("ignores PORT", "ignore PORT"),
    ("listens on all addresses", "écoute sur toutes les adresses"),
    (
        "so other machines can read and write its keys; outside Docker, listen on",
        "donc d'autres machines peuvent lire et écrire ses clés ; hors de Docker, écoutez sur",
    ),
    (": it listens on", " : il écoute sur"),
    ("listens on", "écoute sur"),
    (", not on", ", et non sur"),
    (
        "hangs: it accepts connections, but did not finish an answer to",
        "est bloqué : il accepte les connexions, mais n'a pas fini de répondre à",
    ),
    (
        "floods its output, which slows all nodes, and only the latest lines are kept",
        "inonde sa sortie, ce qui ralentit tous les nœuds ; seules les dernières lignes sont gardées",
    ),
    (" took ", " a mis "),
    (
        "to listen, and each revive will take as long; build the program beforehand if you can",
        "à écouter, et chaque redémarrage sera aussi long ; compilez le programme avant, si possible",
    ),
    (" within ", " en "),
    ("closed its port again", "a refermé son port"),
    ("fails at GET /status:", "échoue sur GET /status :"),
    ("it answered", "il a répondu"),
    ("without a body", "sans corps"),
    ("with HTML, not JSON", "avec du HTML au lieu de JSON"),
    (
        "with text that is no JSON object",
        "avec un texte qui n'est pas un objet JSON",
    ),
    ("but nodeId is not", "mais nodeId n'est pas"),
    ("the value of NODE_ID", "la valeur de NODE_ID"),
    (
        "but role is not leader, follower or candidate",
        "mais role n'est ni leader, ni follower, ni candidate",
    ),
    (
        "but term is not a whole number",
        "mais term n'est pas un entier",
    ),
    ("its answer is not HTTP", "sa réponse n'est pas du HTTP"),
    (
        "the connection ended before a whole answer came",
        "la connexion s'est fermée avant la fin de la réponse",
    ),
    (
        "faults cannot reach the whole cluster:",
        "les pannes n'atteignent pas tout le cluster :",
    ),
    (
        NO_PEER_TRAFFIC,
        "aucun message entre les nœuds n'est passé par le proxy : ils n'en envoient pas, ou utilisent UDP, des sockets \
        Unix ou de brèves connexions directes",
    ),
    (
        "the condition could not be observed:",
        "la condition n'a pas pu être observée :",
    ),
    (
        "only for the chapter's API",
        "seulement pour l'API du chapitre",
    ),
    (
        "the routes lack what it needs:",
        "les routes ne le permettent pas :",
    ),
    (MISSED, "le scénario ne s'est pas produit"),
    ("gives no status", "ne donne pas son statut"),
];

/// Translates the first line. The others quote the program.
pub(crate) fn translate(cause: &str, lang: Lang) -> String {
    if lang == Lang::En {
        return cause.to_owned();
    }
    let (sentence, quoted) = cause.split_at(cause.find('\n').unwrap_or(cause.len()));
    let replace =
        |text: String, (english, french): &(&str, &str)| text.replacen(english, french, 1);
    FRENCH.iter().fold(sentence.to_owned(), replace) + quoted
}

/// Whether a boot failed because of the program, and not for lack of a port, a directory or a process.
pub(crate) fn blames_program(cause: &str) -> bool {
    let Some((_node, what)) = cause.split_once(": ") else {
        return false;
    };
    // ENOENT, ENOEXEC and EACCES.
    let is_no_program = [2, 8, 13]
        .iter()
        .any(|code| what.ends_with(&format!("(os error {code})")));
    what.starts_with("the program ") || what.starts_with("cannot start ") && is_no_program
}
